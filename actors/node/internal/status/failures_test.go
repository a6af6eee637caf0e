package status

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// failingPartitions implements Handlers for partitions whose requests always fail.
type failingPartitions []storage.RaftGroupID

func (f failingPartitions) PollFailingPartitions(explained map[storage.RaftGroupID]bool) []clusterhealth.Condition {
	var all []clusterhealth.Condition
	for _, g := range f {
		if !explained[g] {
			all = append(all, clusterhealth.Condition{RaftGroup: g, Kind: clusterhealth.PartitionErrors, Detail: "bug"})
		}
	}
	return all
}

// unreadableLogs is a ReplicaManager that cannot read the logs of the given partitions.
type unreadableLogs struct {
	stubDeps
	raftGroups []storage.RaftGroupID
}

func (u unreadableLogs) UnreadableLogs() []clusterhealth.Condition {
	var all []clusterhealth.Condition
	for _, g := range u.raftGroups {
		all = append(all, clusterhealth.Condition{RaftGroup: g, Kind: clusterhealth.ReadFailing, Detail: "denied"})
	}
	return all
}

func TestFailingPartitionsAreOneProblemOfTheirNode(t *testing.T) {
	o := newJoinedObserver()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // the stub coordinator never responds
	expectAt := func(seconds int64, want ...string) {
		t.Helper()
		o.stalls.update(time.Unix(seconds, 0), o.activeWaits())
		snap := o.localSnapshot()
		snap.Reports = map[metadata.NodeID]clusterhealth.Report{o.nodeCtx.ID: o.buildReport(ctx)}

		var got []string
		for _, p := range snap.Assess().Problems {
			if p.Node == o.nodeCtx.ID && !p.Harmless() {
				got = append(got, fmt.Sprintf("%s: %s", p.Kind, p.Reason))
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("after %d s: got %q, want %q", seconds, got, want)
		}
	}

	o.Handlers = failingPartitions{256, 257}
	o.ReplicaMgr = unreadableLogs{raftGroups: []storage.RaftGroupID{256, 257}}
	expectAt(0)
	expectAt(5, "disk-read-failing: denied (and 1 more failures on this node)")

	o.Handlers = failingPartitions{258}
	o.ReplicaMgr = stubDeps{}
	expectAt(6)
	expectAt(11, "partition-errors: bug")

	o.Handlers = failingPartitions{}
	expectAt(12)
}
