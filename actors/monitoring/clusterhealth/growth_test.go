package clusterhealth

import (
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestMoveThatRaisesReplicationFactorIsHealthy(t *testing.T) {
	c := newTestCluster(t)

	// The only replica of t-2 is on node 3.
	part := c.Image.Partition("t", 2)
	c.apply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: part.RaftGroup, Targets: part.TargetsForVoters([]metadata.NodeID{3, 1, 2}), Pin: true,
	}})

	got := c.Assess()
	if !got.Healthy || got.Partitions.Moving != 1 || got.Partitions.UnderReplicated != 0 {
		t.Errorf("got problems %q, want only a move", c.problems())
	}
}
