package dev

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// raiseFeatureLevel enables this build's features in a cluster that an earlier build created. All
// nodes run this binary, and a development cluster needs no rollback.
func (c *cluster) raiseFeatureLevel(n Node, opts []kgo.Opt) error {
	var versions adminapi.Versions
	if err := queryAdminAPI(c.context, n, "/version", &versions); err != nil {
		return err
	}
	current, latest := versions.Features[metadata.ClusterVersion], metadata.Features[metadata.ClusterVersion].Max
	if current >= latest {
		return nil
	}

	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(n.kafkaAddress()))...)
	if err != nil {
		return err
	}
	defer client.Close()

	const upgradeOnly = 1
	request := kmsg.NewPtrUpdateFeaturesRequest()
	request.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: metadata.ClusterVersion, MaxVersionLevel: latest, UpgradeType: upgradeOnly},
	}
	resp, err := request.RequestWith(c.context, client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}

	c.out.print(fmt.Sprintf("raised %s from %d to %d\n", metadata.ClusterVersion, current, latest))
	return nil
}
