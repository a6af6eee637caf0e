package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const mib = 1 << 20

// transferFixture runs rounds of five seconds in which node 3 may lack data of topic "t".
type transferFixture struct {
	*testCluster
	supervisor  *Supervisor
	unreachable []metadata.NodeID
}

func newTransferFixture(t *testing.T, partitions int) *transferFixture {
	f := &transferFixture{testCluster: newTestCluster(t, testNodes(4, 0)...), supervisor: New(DefaultLimits)}
	f.createTopic("t", slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, partitions)...)
	f.completeMoves()
	return f
}

// report returns a leader's report of a log from which nothing was deleted. Sizes are in MiB.
func (f *transferFixture) report(partition int32, written int64, upto uint64, missing int64) Report {
	p := f.image().Partition("t", partition)
	return Report{
		RaftGroup: p.RaftGroup,
		Bytes:     written * mib,
		Written:   written * mib,
		Matches:   []Match{{Replica: p.Replicas[2].ID, Upto: upto, MissingBytes: missing * mib}},
	}
}

// inSync returns a report that lists no follower.
func (f *transferFixture) inSync(partition int32, written int64) Report {
	r := f.report(partition, written, 0, 0)
	r.Matches = nil
	return r
}

func (f *transferFixture) runRound(reports ...Report) Status {
	in := Input{Image: f.image(), Usable: f.usable, Down: f.unreachable, Seconds: 5, Reports: reports}
	return f.supervisor.RunRound(in).Status
}

// expectRecovery checks the only recovery. Sizes are in MiB, and a negative rate is unknown.
func (f *transferFixture) expectRecovery(s Status, state backlog.State, missing int64, rate float64) {
	f.t.Helper()
	if len(s.Recovering) != 1 || s.Recovering[0].Node != 3 {
		f.t.Fatalf("got recoveries %+v, want one of node 3", s.Recovering)
	}

	got := s.Recovering[0]
	if got.State != state {
		f.t.Fatalf("got state %s, want %s", got.State, state)
	}
	if got.Bytes != missing*mib {
		f.t.Fatalf("got %d MiB missing, want %d", got.Bytes/mib, missing)
	}
	if want := max(rate*mib, backlog.Unknown); got.BytesPerSecond != want {
		f.t.Fatalf("got %v bytes per second, want %v", got.BytesPerSecond, want)
	}
}

func (f *transferFixture) expectNoRecovery(s Status) {
	f.t.Helper()
	if len(s.Recovering) > 0 {
		f.t.Fatalf("got recoveries %+v, want none", s.Recovering)
	}
}

func TestCatchUpCountsNewWritesAndFinishedReplicas(t *testing.T) {
	f := newTransferFixture(t, 2)
	f.expectRecovery(f.runRound(f.report(0, 1000, 10, 100), f.report(1, 1000, 10, 30)), backlog.Measuring, 130, -1)

	// Partition 0 receives 50 MiB while 20 MiB are written, and partition 1 receives its last 30
	// MiB.
	f.expectRecovery(f.runRound(f.report(0, 1020, 20, 70), f.inSync(1, 1000)), backlog.Shrinking, 70, 16)

	f.expectNoRecovery(f.runRound(f.inSync(0, 1020)))
}

func TestCatchUpSurvivesLeaderChange(t *testing.T) {
	f := newTransferFixture(t, 1)
	f.runRound(f.report(0, 1000, 10, 100))

	// The new leader does not know the follower's position, and even presumes it to be in sync.
	unknown := f.report(0, 1010, 0, 1010)
	unknown.Matches[0].InSync = true
	f.expectRecovery(f.runRound(unknown), backlog.Measuring, 110, 0)

	f.expectRecovery(f.runRound(f.report(0, 1010, 20, 60)), backlog.Shrinking, 60, 5)
}

func TestCatchUpOmitsUnknownPosition(t *testing.T) {
	f := newTransferFixture(t, 2)
	f.expectRecovery(f.runRound(f.report(0, 1000, 10, 100), f.report(1, 1000, 0, 1000)), backlog.Measuring, 100, -1)

	// The discovery of 200 missing MiB is neither growth nor progress.
	f.expectRecovery(f.runRound(f.report(0, 1000, 20, 50), f.report(1, 1000, 10, 200)), backlog.Shrinking, 250, 10)
}

func TestCatchUpStallsAlthoughRetentionDeletesBacklog(t *testing.T) {
	f := newTransferFixture(t, 1)

	var s Status
	for round := range int64(7) {
		s = f.runRound(f.report(0, 1000, 10, 100-10*round))
	}

	f.expectRecovery(s, backlog.Stalled, 40, 0)
}

func TestCatchUpExcludesDowntime(t *testing.T) {
	f := newTransferFixture(t, 1)
	f.unreachable = []metadata.NodeID{3}
	for range 20 {
		f.expectNoRecovery(f.runRound(f.report(0, 1000, 10, 100)))
	}

	f.unreachable = nil
	f.expectRecovery(f.runRound(), backlog.Measuring, 100, -1)
	f.expectRecovery(f.runRound(f.report(0, 1000, 20, 50)), backlog.Shrinking, 50, 10)
}

func TestCatchUpOfAlternatingReplicasDoesNotShrink(t *testing.T) {
	f := newTransferFixture(t, 2)

	var s Status
	for round := range int32(4) {
		s = f.runRound(f.report(round%2, 1000, 10, 100), f.inSync(1-round%2, 1000))
	}

	f.expectRecovery(s, backlog.Growing, 100, 20)
}

func TestRebuildIncludesQueuedReplicas(t *testing.T) {
	f := newTransferFixture(t, 2)
	f.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 3}})
	f.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 3, Incarnation: 333}}})
	s := f.runRound(f.report(0, 100, 10, 0), f.report(1, 100, 10, 0))
	f.expectRecovery(s, backlog.Measuring, 200, -1)

	p := f.image().Partition("t", 0)
	f.mustApply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}, {Node: 3}},
	}})
	s = f.runRound(f.report(0, 100, 5, 50))

	f.expectRecovery(s, backlog.Shrinking, 150, 10)
	if got := s.Recovering[0].Rebuilding; got != 2 {
		t.Errorf("got %d rebuilding replicas, want 2", got)
	}
	if s.BytesLeft != 50*mib {
		t.Errorf("got %d MiB left in running moves, want 50", s.BytesLeft/mib)
	}
}

func TestMoveProgress(t *testing.T) {
	f := newTransferFixture(t, 1)
	f.mustApply(metadata.Command{AlterReplicas: &metadata.AlterReplicas{
		RaftGroup: f.image().Partition("t", 0).RaftGroup, Targets: []metadata.Target{{Node: 1}, {Node: 2}, {Node: 4}},
	}})

	for _, step := range []struct {
		name    string
		report  Report
		done    float64
		missing int64
		rate    float64
	}{
		{name: "not a member yet", report: f.inSync(0, 1000), done: 0, missing: 1000, rate: 0},
		{name: "copying", report: f.report(0, 1000, 30, 700), done: 0.3, missing: 700, rate: 60},
		{name: "new leader", report: f.report(0, 1000, 0, 1000), done: 0.3, missing: 700, rate: 30},
		{name: "complete", report: f.report(0, 1000, 100, 0), done: 1, missing: 0, rate: 1000.0 / 15},
	} {
		s := f.runRound(step.report)

		f.expectNoRecovery(s)
		if got := s.Running[0].Done; got != step.done {
			t.Errorf("%s: got %v done, want %v", step.name, got, step.done)
		}
		if got, want := s.Running[0].BytesLeft, step.missing*mib; got != want {
			t.Errorf("%s: got %d bytes left, want %d", step.name, got, want)
		}
		if got := s.BytesPerSec / mib; got != step.rate {
			t.Errorf("%s: got %v MiB/s, want %v", step.name, got, step.rate)
		}
	}

	f.completeMoves()
	f.runRound(f.inSync(0, 1000))
	if got := f.supervisor.transfers.transfers; len(got) > 0 {
		t.Errorf("got transfers %v after the move, want none", got)
	}
}
