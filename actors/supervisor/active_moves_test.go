package supervisor

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// newBusyRestoreCluster returns four nodes. Node 1 has lost ten replicas and is the destination of
// ten manual 2 GiB moves.
func newBusyRestoreCluster(t *testing.T) (*testCluster, []Report) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("lost", slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, 10)...)
	h.createTopic("moved", slices.Repeat([][]metadata.NodeID{{2, 3, 4}}, 10)...)
	h.completeMoves()

	h.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 1}})
	h.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 11}}})

	var reports []Report
	for _, p := range h.image().Topics["moved"].Partitions {
		h.mustApply(metadata.Command{
			AlterReplicas: &metadata.AlterReplicas{
				RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: 2}, {Node: 3}, {Node: 1}},
			},
		})
		newReplica := h.image().RaftGroup(p.RaftGroup).Replicas[2].ID
		reports = append(reports, Report{
			RaftGroup: p.RaftGroup,
			Bytes:     2 << 30,
			Matches:   []Match{{Replica: newReplica, MissingBytes: 2 << 30}},
		})
	}
	return h, reports
}

// Restores do not wait for other moves, but have their own per-node limit.
func TestLostReplicasDoNotWaitForMoves(t *testing.T) {
	h, reports := newBusyRestoreCluster(t)
	s := New(Limits{Moves: 3, PerNode: 2, Bytes: 1 << 30, StallSeconds: 60})

	// The first round reaches the per-node limit, so the second starts nothing.
	for _, want := range []int{2, 0} {
		out := s.RunRound(Input{Image: h.image(), Usable: h.usable, Seconds: 1, Reports: reports})

		started := 0
		for _, c := range out.Commands {
			if c.AlterReplicas != nil && c.AlterReplicas.RaftGroup != metadata.MetaRaftGroup {
				started++
				if got := out.Reasons[c.AlterReplicas.RaftGroup]; got != ReasonRestore {
					t.Errorf("started move %+v with reason %v, want only restores", c.AlterReplicas, got)
				}
			}
			h.mustApply(c)
		}

		if started != want {
			t.Errorf("started %d restores, want %d (%d moves queued)", started, want, len(out.Status.Planned))
		}
	}

	if lost := slices.ContainsFunc(s.planned, func(m Move) bool { return m.Reason == ReasonRestore }); !lost {
		t.Error("no restores remain queued")
	}
}

// restoreFixture is a cluster of three nodes in which node 1 has lost its replicas of topic "lost".
type restoreFixture struct {
	*testCluster
	supervisor *Supervisor
	reports    []Report // by partition index
	recent     []metadata.NodeID
	seconds    float64 // between rounds
}

// newRestoreFixture creates a partition for each log size. The later topics have as many
// partitions, whose sizes are unknown.
func newRestoreFixture(t *testing.T, logBytes []int64, laterTopics ...string) *restoreFixture {
	f := &restoreFixture{
		testCluster: newTestCluster(t, testNodes(3, 0)...),
		supervisor:  New(DefaultLimits.WithRebuildRate(64 << 20)),
		seconds:     1,
	}
	f.createTopic("lost", slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, len(logBytes))...)
	for _, name := range laterTopics {
		f.createTopic(name, slices.Repeat([][]metadata.NodeID{{1, 2, 3}}, len(logBytes))...)
	}
	f.completeMoves()
	f.mustApply(metadata.Command{ReplaceNode: &metadata.ReplaceNode{Node: 1}})
	f.mustApply(metadata.Command{RegisterNode: &metadata.RegisterNode{Node: metadata.Node{ID: 1, Incarnation: 11}}})

	for i, p := range f.image().Topics["lost"].Partitions {
		f.reports = append(f.reports, Report{RaftGroup: p.RaftGroup, Bytes: logBytes[i]})
	}
	return f
}

// runRound runs one round, applies its restores and returns their topics.
func (f *restoreFixture) runRound() (topics []string) {
	f.t.Helper()
	out := f.supervisor.RunRound(Input{
		Image:   f.image(),
		Usable:  func(n metadata.NodeID) bool { return f.usable(n) && !slices.Contains(f.recent, n) },
		Recent:  f.recent,
		Seconds: f.seconds,
		Reports: f.reports,
	})

	for _, c := range out.Commands {
		if reason, ok := out.Reasons[c.AlterReplicas.RaftGroup]; ok && reason == ReasonRestore {
			f.mustApply(c)
			topics = append(topics, f.image().RaftGroup(c.AlterReplicas.RaftGroup).Topic)
		}
	}
	return topics
}

// expectRestores runs one round and checks the number of its restores.
func (f *restoreFixture) expectRestores(want int) {
	f.t.Helper()
	if started := len(f.runRound()); started != want {
		f.t.Fatalf("started %d restores, want %d", started, want)
	}
}

func TestRestoresAreLimitedBySize(t *testing.T) {
	logs := func(count int, bytes int64) []int64 { return slices.Repeat([]int64{bytes}, count) }
	for name, c := range map[string]struct {
		logBytes []int64
		rate     int64
		want     int
	}{
		"empty":             {logBytes: logs(512, 0), rate: 64 << 20, want: 256},
		"small":             {logBytes: logs(40, 1<<20), rate: 64 << 20, want: 16},
		"large":             {logBytes: logs(40, 1<<30), rate: 64 << 20, want: 4},
		"small after large": {logBytes: append(logs(40, 1<<30), logs(40, 1<<20)...), rate: 64 << 20, want: 4 + 16},
		"large after small": {logBytes: append(logs(40, 1<<20), logs(40, 1<<30)...), rate: 64 << 20, want: 16 + 4},
		"low rate":          {logBytes: logs(40, 32<<10), rate: 1 << 20, want: 8},
		"high rate":         {logBytes: logs(40, 1<<20), rate: 1 << 40, want: 16},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRestoreFixture(t, c.logBytes)
			f.supervisor = New(DefaultLimits.WithRebuildRate(c.rate))
			f.expectRestores(c.want)
			f.expectRestores(0)

			f.completeMoves()
			f.seconds = 3600 // too slow for the lookahead
			f.expectRestores(c.want)
		})
	}
}

func TestRestoresFallBackToPerNodeLimit(t *testing.T) {
	for name, prepare := range map[string]func(*restoreFixture){
		"unknown size":     func(f *restoreFixture) { f.reports = nil },
		"no usable quorum": func(f *restoreFixture) { f.down[2] = true },
		"throttled": func(f *restoreFixture) {
			f.mustApply(setNodeConfig(2, "leader.replication.throttled.rate", "1"))
			f.image().Topics["lost"].Configs = map[string]string{"leader.replication.throttled.replicas": "*"}
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRestoreFixture(t, make([]int64, 20))
			prepare(f)
			f.expectRestores(DefaultLimits.PerNode)
		})
	}
}

func TestRestoreStartsWhilePreviousCopyAwaitsPromotion(t *testing.T) {
	f := newRestoreFixture(t, slices.Repeat([]int64{1 << 30}, 10))
	f.seconds = 30 // too slow for the lookahead
	f.expectRestores(DefaultLimits.PerNode)
	replicas := f.image().Partition("lost", 0).Replicas
	learner := replicas[slices.IndexFunc(replicas, func(r metadata.Replica) bool { return r.Pending })].ID
	report := &f.reports[0]

	report.Matches = []Match{{Replica: learner, Upto: 50, MissingBytes: report.Bytes / 2}}
	f.expectRestores(0)

	report.Matches = []Match{{Replica: learner, Upto: 100}}
	f.expectRestores(1)
}

// requireAllReplicas sets a topic's min.insync.replicas to its replication factor.
func (f *restoreFixture) requireAllReplicas(topic string) {
	f.t.Helper()
	f.mustApply(metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Topic: &f.image().Topics[topic].ID,
		Set:   map[string]*string{"min.insync.replicas": new("3")},
	}})
}

func TestRestoresBeginWithPartitionsThatRejectWrites(t *testing.T) {
	f := newRestoreFixture(t, slices.Repeat([]int64{1 << 30}, 6), "strict")
	f.requireAllReplicas("strict")

	if got, want := f.runRound(), slices.Repeat([]string{"strict"}, 4); !slices.Equal(got, want) {
		t.Fatalf("first round: got restores of %v, want %v", got, want)
	}
	f.expectRestores(0)

	f.completeMoves()
	if got, want := f.runRound(), []string{"strict", "strict", "lost", "lost"}; !slices.Equal(got, want) {
		t.Errorf("after the first restores: got restores of %v, want %v", got, want)
	}
}

func TestRestoresOfPartitionsThatRejectWritesDoNotWaitForRunningRestores(t *testing.T) {
	f := newRestoreFixture(t, slices.Repeat([]int64{1 << 30}, 6), "strict")
	f.expectRestores(DefaultLimits.PerNode)

	f.requireAllReplicas("strict")

	if got, want := f.runRound(), slices.Repeat([]string{"strict"}, 4); !slices.Equal(got, want) {
		t.Errorf("got restores of %v, want %v", got, want)
	}
	f.expectRestores(0)
}

func TestRestoresDoNotWaitForStableConnection(t *testing.T) {
	f := newRestoreFixture(t, slices.Repeat([]int64{1 << 30}, 10))
	f.down[1] = true
	f.expectRestores(0)

	f.down[1] = false
	f.recent = []metadata.NodeID{1}
	f.expectRestores(DefaultLimits.PerNode)

	// The restores are not stalled, so they count against the limit.
	f.expectRestores(0)
}

func TestBalancingWaitsForStableConnection(t *testing.T) {
	h := newTestCluster(t, testNodes(4, 0)...)
	h.createTopic("t", slices.Repeat([][]metadata.NodeID{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}}, 4)...)
	h.completeMoves()

	out := New(DefaultLimits).RunRound(Input{
		Image:  h.image(),
		Usable: func(n metadata.NodeID) bool { return n != 4 },
		Recent: []metadata.NodeID{4},
	})

	if len(out.Reasons) > 0 {
		t.Errorf("got moves %v, want none", out.Reasons)
	}
}

// reportCopied reports that each running restore has received the given bytes.
func (f *restoreFixture) reportCopied(bytes int64) {
	for i, p := range f.image().Topics["lost"].Partitions {
		for _, r := range p.Replicas {
			if r.Pending {
				f.reports[i].Matches = []Match{{Replica: r.ID, Upto: 1, MissingBytes: f.reports[i].Bytes - bytes}}
			}
		}
	}
}

func TestRestoresStartBeforeLinkBecomesIdle(t *testing.T) {
	const mib = 1 << 20
	tests := []struct {
		name        string
		logBytes    int64
		wantFirst   int
		copiedBytes int64 // by each of the first restores, in one second
		wantNext    int
	}{
		{name: "nine seconds left", logBytes: 100 * mib, wantFirst: 4, copiedBytes: 10 * mib, wantNext: 0},
		{name: "three seconds left", logBytes: 100 * mib, wantFirst: 4, copiedBytes: 25 * mib, wantNext: 1},
		{name: "one second left", logBytes: 100 * mib, wantFirst: 4, copiedBytes: 50 * mib, wantNext: 6},
		{name: "count is bounded", logBytes: mib, wantFirst: 16, copiedBytes: mib / 8 * 7, wantNext: 32 - 16},
	}

	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			f := newRestoreFixture(t, slices.Repeat([]int64{test.logBytes}, 100))
			f.expectRestores(test.wantFirst)

			f.reportCopied(test.copiedBytes)

			f.expectRestores(test.wantNext)
		})
	}
}

func TestRestoresThatBypassRateLimitDoNotStartEarly(t *testing.T) {
	const logBytes = 32 << 10
	f := newRestoreFixture(t, slices.Repeat([]int64{logBytes}, 100))
	f.supervisor = New(DefaultLimits.WithRebuildRate(1 << 20))
	f.expectRestores(8)

	f.completeMoves()

	f.expectRestores(8)
}

func TestLargeRestoresGrowOnlyWhileFast(t *testing.T) {
	const (
		mib         = 1 << 20
		sourceLimit = 64 * mib
		logBytes    = 100 << 30
	)
	tests := []struct {
		name        string
		ceiling     int
		capacity    float64 // of the destination, in bytes per second
		isThrottled bool
		want        int
	}{
		{name: "small node", ceiling: 4, capacity: 2000 * mib, want: 4},
		{name: "100 Mbit/s", ceiling: 16, capacity: 12 * mib, want: 4},
		{name: "volume with 125 MiB/s", ceiling: 16, capacity: 125 * mib, want: 4},
		{name: "volume with 400 MiB/s", ceiling: 16, capacity: 400 * mib, want: 9},
		{name: "fast node", ceiling: 16, capacity: 2000 * mib, want: 16},
		{name: "throttled", ceiling: 16, capacity: 2000 * mib, isThrottled: true, want: 4},
	}

	for _, test := range tests {
		limits := DefaultLimits
		limits.MaxLargeRestores = test.ceiling
		load := moveLoad{isRestore: true, bytesLeft: logBytes, mayLookAhead: !test.isThrottled}

		var running nodeRestores
		for range 2 * test.ceiling {
			rate := min(float64(running.large)*sourceLimit, test.capacity)
			if running.admits(limits, load, rate) {
				running = running.plus(load)
			}
		}

		if running.large != test.want {
			t.Errorf("%s: got %d concurrent restores, want %d", test.name, running.large, test.want)
		}
	}
}
