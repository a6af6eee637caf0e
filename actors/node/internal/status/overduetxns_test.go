package status

import (
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

func TestHangingTransactionCheckNeedsOnlyCoordinators(t *testing.T) {
	o := newTestObserver(actors.Goroutines{}, funcTransport{}, stubDeps{})
	self, silent := o.nodeCtx.ID, o.nodeCtx.ID+1
	image := &metadata.Image{
		Nodes: map[metadata.NodeID]*metadata.Node{self: {}, silent: {}},
		Topics: map[string]*metadata.Topic{metadata.TransactionState: {
			Partitions: []*metadata.Partition{{Replicas: []metadata.Replica{{Node: self}, {Node: silent}}}},
		}},
	}
	for name, c := range map[string]struct {
		leader      clusterhealth.Leader
		alive, want bool
	}{
		"stopped follower":      {clusterhealth.Leader{Known: true, Node: self}, false, true},
		"unresponsive follower": {clusterhealth.Leader{Known: true, Node: self}, true, false},
		"stopped coordinator":   {clusterhealth.Leader{Known: true, Node: silent}, false, false},
		"no coordinator":        {},
	} {
		known := o.coordinatedProducers(t.Context(), clusterhealth.Snapshot{
			Image:   image,
			Alive:   func(id metadata.NodeID) bool { return id == self || c.alive },
			Leader:  func(storage.RaftGroupID) clusterhealth.Leader { return c.leader },
			Reports: map[metadata.NodeID]clusterhealth.Report{self: {OverdueTxns: []clusterhealth.OverdueTxn{{}}}},
		})
		if got := known != nil; got != c.want {
			t.Errorf("%s: got conclusive %v, want %v", name, got, c.want)
		}
	}
}
