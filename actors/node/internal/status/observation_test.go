package status

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
)

// bare is all that an Observer looks at, with nothing in it.
type bare struct{ leader clusterinfo.LeaderAndISR }

func (b bare) LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR { return b.leader }
func (bare) InSync(storage.RaftGroupID, storage.ReplicaID) bool      { return true }
func (bare) Draining() bool                                          { return false }
func (bare) Lost() []replicamgr.Loss                                 { return nil }
func (bare) SnapshotsRestored() int64                                { return 0 }
func (bare) VoterSets(*replica.Ref) [][]metadata.NodeID              { return nil }
func (bare) Get(storage.RaftGroupID) *replica.Ref                    { return nil }
func (bare) All() []*replica.Ref                                     { return nil }
func (bare) Each(func(*replica.Ref))                                 {}
func (bare) LocalLevel() diskspace.Level                             { return 0 }
func (bare) Free() int64                                             { return 0 }
func (bare) ScrubStats() logmgr.ScrubStats                           { return logmgr.ScrubStats{} }
func (bare) Queued() (int, int64)                                    { return 0, 0 }
func (bare) CommitElapsed() time.Duration                            { return 0 }
func (bare) Read() server.Reading                                    { return server.Reading{} }

// slowly tells of transactions when time is up: one of their coordinators does not answer.
type slowly struct{}

func (slowly) Read(ctx context.Context) txnmgr.Reading {
	<-ctx.Done()
	return txnmgr.Reading{Committed: 7}
}

func (slowly) Known(context.Context, []int64) ([]int64, error) { return nil, nil }

// asked are links on which questions are answered by a function.
type asked struct {
	transport.Transport
	answer func(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error)
}

func (a asked) Call(ctx context.Context, to metadata.NodeID, kind string, body []byte) ([]byte, error) {
	return a.answer(ctx, to, kind, body)
}
func (asked) Stats() []transport.PeerStats { return nil }
func (asked) RejectedConnections() uint64  { return 3 }
func (asked) Up(metadata.NodeID) bool      { return true }

// paced is a clock on which time-outs are as long as a function says.
type paced struct {
	actors.Goroutines
	of func(time.Duration) time.Duration
}

func (p paced) Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return p.Goroutines.Timeout(parent, p.of(d))
}

func observer(r actors.Runtime, links transport.Transport, b bare) *Observer {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: r, Log: slog.New(slog.DiscardHandler), Transport: links})
	groups := coordinator.New(coordinator.Kind[*group.Coordinator]{Topic: metadata.ConsumerOffsets}, coordinator.Options{Runtime: nodeCtx, Image: nodeCtx.Image})
	return New(nodeCtx, Options{
		Leaders: b, ReplicaMgr: b, Replicas: b, Space: b, LogMgr: b, Writer: b, Server: b, Groups: groups, Transactions: slowly{},
		DeadLetterStats: func() deadletter.Written { return deadletter.Written{} }, Shares: func(context.Context) sharepartition.Reading { return sharepartition.Reading{} },
		Quotas: quota.NewKeeper(), ClientMetrics: clientmetrics.NewKeeper(nil, &inflight.Counters{}), Disk: memory.New(), InFlight: &inflight.Counters{}, LastJoinError: func() string { return "" },
	})
}

// One coordinator that does not answer hides nothing but itself: what the others said is there
// before the observation's time is up.
func TestWhatIsKnownIsShownThoughSomeAreSilent(t *testing.T) {
	patient := func(d time.Duration) time.Duration {
		if d >= observeTimeout {
			return time.Hour
		}
		return d
	}
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	o := observer(paced{of: patient}, asked{}, bare{})
	if seen := o.Observe(ctx); seen.Transactions.Committed != 7 || ctx.Err() != nil {
		t.Errorf("%d transactions were committed, want 7; %v", seen.Transactions.Committed, ctx.Err())
	}
}

func TestRefusedPeersAreObserved(t *testing.T) {
	o := observer(paced{of: func(time.Duration) time.Duration { return time.Millisecond }}, asked{}, bare{})
	if got := o.Observe(t.Context()).RejectedPeerConns; got != 3 {
		t.Errorf("%d were refused, the links say 3", got)
	}
}

// A node that does not report uses up the time for reports, not that of the questions after it.
func TestASilentNodeHidesNoWaitingGroup(t *testing.T) {
	hasty := func(d time.Duration) time.Duration { return d / 4 }
	o := observer(paced{of: hasty}, asked{answer: func(ctx context.Context, to metadata.NodeID, kind string, _ []byte) ([]byte, error) {
		switch {
		case to == 3:
			<-ctx.Done()
		case kind == reportRPC.Name:
			return metadata.Marshal(health.Report{Node: to, Blockers: []health.Blocker{{RaftGroup: 300, RaftGroups: []storage.RaftGroupID{300}}}})
		case kind == blockedGroupsRPC.Name && ctx.Err() == nil:
			return metadata.Marshal([]health.BlockedGroup{{RaftGroup: 300, Group: "waits"}})
		}
		return nil, context.DeadlineExceeded
	}}, bare{})
	o.nodeCtx.SetImage(&metadata.Image{Nodes: map[metadata.NodeID]*metadata.Node{2: {}, 3: {}}})
	if p := o.buildSnapshot(t.Context()); len(p.Reports) != 1 || len(p.BlockedGroups) != 1 {
		t.Errorf("%d nodes report, and %v wait", len(p.Reports), p.BlockedGroups)
	}
}

// Replicas that learn are never in sync, and lack nowhere.
func TestOnlyVotersAreWanted(t *testing.T) {
	p := &metadata.Partition{Topic: "t", Index: 2, RaftGroup: 300, Replicas: []metadata.Replica{{Node: 1}, {Node: 2}, {Node: 3}, {Node: 4, Role: metadata.Reader}}}
	image := &metadata.Image{Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{nil, nil, p}}}, RaftGroups: map[storage.RaftGroupID]metadata.RaftGroupRef{300: {Topic: "t", Partition: 2}}}
	for _, raftGroup := range []storage.RaftGroupID{metadata.MetaRaftGroup, 300} {
		if r, ok := newReplicaStats(image, replica.Status{RaftGroup: raftGroup, Members: 4, Voters: 3}); !ok || r.Wanted != 3 {
			t.Errorf("%s wants %d replicas in sync, 3 vote", r.Topic, r.Wanted)
		}
	}
}
