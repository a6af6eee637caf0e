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
	c.Reports[3] = Report{Node: 3, Conditions: []Condition{{Kind: SlowDisk}}}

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

// newSecondCrashCluster returns a cluster in which node 1 has crashed during the catch-up of node
// 3, and t-0 has no leader.
func newSecondCrashCluster(t *testing.T) *testCluster {
	c := newTestCluster(t)
	c.kill(1)
	c.MetaLeader = 2
	c.leaders[c.Image.Partition("t", 0).RaftGroup] = Leader{}

	progress := backlog.Estimate{
		State: backlog.Shrinking, Replicas: 1, Bytes: 40 << 20, BytesPerSecond: 2 << 20, Seconds: 20,
	}
	c.Reports[2] = Report{Node: 2, Recovering: []backlog.Recovery{{Node: 3, Estimate: progress}}}
	return c
}

// findingLines returns the causes, evidence and remedies of all findings.
func (c *testCluster) findingLines() (lines []string) {
	for _, f := range c.Assess().Findings {
		lines = slices.Concat(lines, []string{f.Cause}, f.Evidence, f.Remedies)
	}
	return lines
}

func TestRecoveryExplainsNewLeaderThatCannotCommit(t *testing.T) {
	c := newSecondCrashCluster(t)
	report := c.Reports[2]
	report.AddConditions(Condition{RaftGroup: c.Image.Partition("t", 0).RaftGroup, Kind: Waiting, Phase: BecomingLeader})
	c.Reports[2] = report

	lines := append(c.findingLines(), c.problems()...)

	for _, want := range []string{
		"leaderless -1 t-0: its new leader waits for the catch-up of node 3",
		"partitions are unavailable until the catch-up of node 3 ends: t-0",
		"it lacks 40.0 MiB in 1 replica and receives 2.0 MiB/s",
		"wait about 20 s, and do not restart other nodes until then",
	} {
		if !slices.Contains(lines, want) {
			t.Errorf("got %q, want a line %q", lines, want)
		}
	}
	if got := c.Assess().Problems[0].Awaited; !slices.Equal(got, []metadata.NodeID{3}) {
		t.Errorf("got awaited nodes %v, want [3]", got)
	}
	if unwanted := "no leader is elected for t-0"; slices.Contains(lines, unwanted) {
		t.Errorf("got %q, want no line %q", lines, unwanted)
	}
}

func TestRecoveryDoesNotExplainUndecidedElection(t *testing.T) {
	lines := newSecondCrashCluster(t).findingLines()

	if want := "no leader is elected for t-0"; !slices.Contains(lines, want) {
		t.Errorf("got %q, want a line %q", lines, want)
	}
}
