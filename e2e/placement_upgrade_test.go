package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// beforePlaceRPC is a commit whose nodes do not support the place RPC.
const beforePlaceRPC = "716d21b4d3443cf9a9662ce467763b315f93ffd7"

// An upgraded node creates topics, partitions and internal topics while the metadata leader runs an older version.
func TestPlacementWithOlderMetadataLeader(t *testing.T) {
	longtest.Require(t)
	current, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3, cluster.FirstBinary(buildAt(t, beforePlaceRPC)))
	skipUnlessTroupe(t, c)
	upgraded := c.Node(3) // the least preferred metadata leader
	upgraded.Stop()
	upgraded.UseBinary(current)
	upgraded.Restart()
	waitHealthy(t, upgraded)

	createAt(t, upgraded, "mixed", 3)
	grow := kmsg.NewPtrCreatePartitionsRequest()
	grow.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: "mixed", Count: 3}}
	grown, err := grow.RequestWith(timeoutContext(t, time.Minute), upgraded.Broker())
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "CreatePartitions error code", grown.Topics[0].ErrorCode, 0)
	polltest.Eventually(t, time.Minute, "the offsets topic is created", func(ctx context.Context) error {
		find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"group"}}
		found, err := find.RequestWith(ctx, upgraded.Broker())
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(found.Coordinators[0].ErrorCode)
	})
	c.WaitInSync("mixed")

	polltest.Eventually(t, time.Minute, "all three requests used the fallback", func(ctx context.Context) error {
		m, err := upgraded.Metrics(ctx)
		if err != nil {
			return err
		}
		if rejected := m.Value("troupe_raft_rpc_errors_total", "rpc_type", "place"); rejected < 3 {
			return fmt.Errorf("%v place RPCs were rejected, want at least 3", rejected)
		}
		return nil
	})
}
