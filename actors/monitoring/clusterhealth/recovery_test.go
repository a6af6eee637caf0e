package clusterhealth

import (
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// newRecoveringCluster returns a cluster in which node 3 is out of sync in t-0.
func newRecoveringCluster(t *testing.T, state backlog.State) *testCluster {
	c := newTestCluster(t)
	group := c.Image.Partition("t", 0).RaftGroup
	c.leaders[group] = Leader{Known: true, Node: 1, InSync: []metadata.NodeID{1, 2}}
	c.Reports[1] = Report{
		Node:       1,
		Lagging:    []LaggingReplica{{RaftGroup: group, Node: 3, RecentActive: true, Entries: 100}},
		Recovering: []backlog.Recovery{{Node: 3, Estimate: backlog.Estimate{State: state, Replicas: 1}}},
	}
	return c
}

func TestRecoveryAdvisesWaitingOnlyIfBacklogShrinks(t *testing.T) {
	for state, want := range map[backlog.State]diagnosis.Code{
		backlog.Measuring: diagnosis.ReplicaLagging,
		backlog.Shrinking: diagnosis.ReplicaLagging,
		backlog.Growing:   diagnosis.BacklogGrowing,
		backlog.Stalled:   diagnosis.RecoveryStalled,
	} {
		findings := newRecoveringCluster(t, state).Assess().Findings

		if len(findings) != 1 || findings[0].Code != want {
			t.Fatalf("%s: got findings %+v, want only %s", state, findings, want)
		}
		remedies := findings[0].Remedies
		advisesWaiting := slices.ContainsFunc(remedies, func(r string) bool { return strings.HasPrefix(r, "wait") })
		if wantWaiting := state == backlog.Shrinking; advisesWaiting != wantWaiting {
			t.Errorf("%s: got remedies %q, want advice to wait = %v", state, remedies, wantWaiting)
		}
	}
}

func TestRecoveryYieldsToFaultOfNode(t *testing.T) {
	c := newRecoveringCluster(t, backlog.Growing)
	c.Reports[3] = Report{Node: 3, Stalls: []Stall{{Phase: WaitingForDisk}}}

	got := c.Assess()

	if len(got.Findings) != 1 || got.Findings[0].Code != diagnosis.Code(SlowDisk) {
		t.Errorf("got findings %+v, want only the slow disk", got.Findings)
	}
	if len(got.Recovering) != 1 {
		t.Errorf("got recoveries %+v, want one", got.Recovering)
	}
}

func TestRecoveryOmitsOutdatedMeasurements(t *testing.T) {
	failed := newRecoveringCluster(t, backlog.Stalled)
	healthy := newTestCluster(t)
	healthy.Reports[1] = Report{Node: 1, Recovering: failed.Reports[1].Recovering}
	failed.kill(3)

	for name, c := range map[string]*testCluster{"failed": failed, "healthy": healthy} {
		if got := c.Assess().Recovering; len(got) > 0 {
			t.Errorf("%s: got recoveries %+v, want none", name, got)
		}
	}
}
