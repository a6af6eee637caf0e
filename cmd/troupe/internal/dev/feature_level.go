package dev

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// raiseFeatureLevel enables this build's features in a cluster that an earlier build created. All
// nodes run this binary, and a development cluster needs no rollback.
func (c *cluster) raiseFeatureLevel(n Node) error {
	var versions adminapi.Versions
	if err := queryAdminAPI(c.context, n, "/version", &versions); err != nil {
		return err
	}
	current, latest := versions.Features[metadata.ClusterVersion], metadata.Features[metadata.ClusterVersion].Max
	if current >= latest {
		return nil
	}

	client, err := c.newKafkaClient(n)
	if err != nil {
		return err
	}
	defer client.Close()

	updated, err := kadm.NewClient(client).UpdateFeatures(c.context, false,
		kadm.FeatureUpdate{Feature: metadata.ClusterVersion, MaxVersionLevel: latest})
	if err := cmp.Or(err, updated[metadata.ClusterVersion].Err); err != nil {
		return err
	}

	c.out.print(fmt.Sprintf("raised %s from %d to %d\n", metadata.ClusterVersion, current, latest))
	return nil
}
