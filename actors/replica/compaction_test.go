package replica

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// singleNode hosts a single-replica Raft group and processes messages synchronously.
type singleNode struct {
	t       testing.TB
	store   storage.Store
	reopen  func() storage.Store // closes the store and opens it again
	metrics Metrics
	// producers may be shared with other replicas; nil means unlimited.
	producers     *ProducerLimiter
	ref           *Ref
	actor         *Actor
	queue         []any
	busy          bool
	discardWrites bool // complete writes without storing them
	stallWrites   bool // never complete writes
	verifyTxn     func(txn.JoinRequest, func(*protocol.Error))
}

func (n *singleNode) Write(w groupcommit.Write) {
	if n.stallWrites {
		return
	}
	if n.discardWrites {
		w.Done()
		return
	}
	if err := n.store.Write([]storage.Append{w.Append}); err != nil {
		n.t.Fatal(err)
	}
	w.Done()
}
func (n *singleNode) Send(metadata.NodeID, transport.RaftMessage) bool { return true }
func (*singleNode) RequestChunks(metadata.NodeID, *raft.ChunkRequest)  {}

func (*singleNode) OnSnapshotRestored(storage.RaftGroupID, storage.ReplicaID, uint64) {}

func (n *singleNode) Flush()                      {}
func (n *singleNode) OnViewChanged(*View)         {}
func (n *singleNode) RefreshMembers(*Ref, uint64) {}
func (n *singleNode) Quarantine(_ storage.RaftGroupID, _ storage.ReplicaID, cause error) {
	n.t.Fatalf("quarantined: %v", cause)
}

func (n *singleNode) send(m any) {
	n.queue = append(n.queue, m)
	for !n.busy && len(n.queue) > 0 {
		n.busy = true
		all := n.queue
		n.queue = nil
		n.actor.HandleBatch(all)
		n.busy = false
	}
}

const singleReplicaID = 1 << 32

func newSingleNode(t testing.TB) *singleNode {
	store := memory.New()
	return newSingleNodeWithStore(t, store, func() storage.Store { store.Reopen(); return store })
}

func newSingleNodeWithStore(t testing.TB, store storage.Store, reopen func() storage.Store) *singleNode {
	n := &singleNode{t: t, store: store, reopen: reopen}
	if err := n.store.Write([]storage.Append{
		raft.Bootstrap(256, singleReplicaID, []storage.ReplicaID{singleReplicaID}, nil),
	}); err != nil {
		t.Fatal(err)
	}
	n.open()
	return n
}

// open opens the replica from the store and ticks until it is the leader.
func (n *singleNode) open() {
	n.t.Helper()
	states, err := n.store.Replicas()
	if err != nil {
		n.t.Fatal(err)
	}
	var queue []any
	n.ref, err = OpenPartition(Options{
		Now:       func() int64 { return time.Now().UnixMilli() },
		RaftGroup: 256,
		Replica:   singleReplicaID,
		Self:      1,
		Members:   Members{{Replica: singleReplicaID, Node: 1}},
		State:     states[0],
		Store:     n.store,
		Node:      n,
		Metrics:   &n.metrics,
		Producers: n.producers,
		VerifyTxn: n.verifyTxn,
	}, func(a *Actor) (Mailbox, error) {
		n.actor = a
		return func(m any) {
			queue = append(queue, m)
			n.drainQueue(&queue)
		}, nil
	})
	if err != nil {
		n.t.Fatal(err)
	}
	n.drainQueue(&queue)
	for range 100 {
		if n.ref.View().Role == Leader {
			return
		}
		n.send(&Tick{1})
	}
	n.t.Fatal("replica did not become leader")
}

// restart reopens the store and the replica, which starts a new leader epoch.
func (n *singleNode) restart() {
	n.t.Helper()
	n.ref, n.queue = nil, nil
	n.store = n.reopen()
	n.open()
}

// drainQueue delivers the queued messages once n.ref is set.
func (n *singleNode) drainQueue(queue *[]any) {
	if n.ref == nil {
		return
	}
	all := *queue
	*queue = nil
	for _, m := range all {
		n.send(m)
	}
}

func (n *singleNode) produce(records ...batch.Record) {
	n.t.Helper()
	n.ref.Append(&AppendRequest{Batches: batch.Build(records), Epoch: -1, Done: func(a AppendResult) {
		if a.Err != nil {
			n.t.Fatal(a.Err)
		}
	}})
}

func (n *singleNode) runMaintenance(policy partition.Policy, now int64) (got MaintenanceResult) {
	n.t.Helper()
	called := false
	n.ref.Send(&Maintain{
		Policy:           policy,
		Now:              now,
		EnforceRetention: true,
		Done:             func(t MaintenanceResult) { got, called = t, true },
	})
	if !called || got.Err != nil {
		n.t.Fatalf("Maintain did not succeed on the leader: %v", got.Err)
	}
	return got
}

// read returns all records starting at offset from, using small fetches.
func (n *singleNode) read(from int64) []batch.Record {
	n.t.Helper()
	return n.readView(n.ref.View(), from)
}

func (n *singleNode) readView(v *View, from int64) (all []batch.Record) {
	n.t.Helper()
	for offset := from; offset < v.HighWatermark; {
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 300, MinOne: true, Upto: v.HighWatermark})
		if err != nil {
			n.t.Fatalf("offset %d: %v", offset, err)
		}
		if len(chunks) == 0 {
			n.t.Fatalf("empty read at offset %d of [%d, %d) would stall a consumer",
				offset, v.LogStart, v.HighWatermark)
		}
		for _, chunk := range chunks {
			for rest := []byte(chunk); len(rest) > 0; {
				b, after, _ := batch.Next(rest)
				records, err := b.Records()
				if err != nil {
					n.t.Fatal(err)
				}
				for _, r := range records {
					if r.Offset >= from {
						all = append(all, r)
					}
				}
				offset, rest = b.NextOffset(), after
			}
		}
	}
	return all
}

var compactPolicy = partition.Policy{
	Compact:        true,
	SegmentBytes:   1,
	RetentionMS:    -1,
	RetentionBytes: -1,
	MaxLagMS:       math.MaxInt64,
	TombstoneMS:    1 << 40,
}

func (n *singleNode) compactLog(now int64) {
	n.t.Helper()
	t := n.runMaintenance(compactPolicy, now)
	if !t.CompactionDue {
		n.t.Fatal("compaction is not due")
	}
	c := &Compactor{Runtime: actors.Goroutines{}}
	if _, _, err := c.Compact(n.ref, t); err != nil {
		n.t.Fatal(err)
	}
}

// An idle log is compacted after segment.ms without appends, regardless of its record timestamps.
func TestIdleLogRollsAfterSegmentTime(t *testing.T) {
	n := newSingleNode(t)
	policy := compactPolicy
	policy.SegmentBytes, policy.SegmentMS = 1<<30, 1000
	for _, step := range []struct {
		now         int64
		append, due bool
	}{{50_000, true, false}, {51_000, false, false}, {51_001, true, false}, {52_002, false, true}} {
		if step.append {
			n.produce(batch.Record{Timestamp: 1, Key: []byte("k"), Value: []byte("v")})
		}
		if got := n.runMaintenance(policy, step.now).CompactionDue; got != step.due {
			t.Fatalf("at %d ms: due = %t, want %t", step.now, got, step.due)
		}
	}
}

// Offset and timestamp reads work across the compacted and uncompacted parts of the log, also after
// a restart. The original entries are reclaimed.
func TestCompactedLogReads(t *testing.T) {
	n := newSingleNode(t)
	value := func(i int) batch.Record {
		return batch.Record{
			Timestamp: int64(1000 + i),
			Key:       fmt.Append(nil, "key ", i%10),
			Value:     fmt.Append(nil, "value ", i),
		}
	}
	for i := range 95 {
		n.produce(value(i))
	}
	n.compactLog(1)
	for i := 95; i < 100; i++ {
		n.produce(value(i))
	}
	check := func(when string) {
		t.Helper()
		got := n.read(0)
		if len(got) != 15 || got[0].Offset != 85 || got[9].Offset != 94 || got[14].Offset != 99 {
			t.Fatalf("%s: %d records from %d on", when, len(got), got[0].Offset)
		}
		for from := int64(0); from < 100; from++ {
			if got := n.read(from); int64(len(got)) != min(15, 100-from) || got[0].Offset != max(from, 85) {
				t.Fatalf("%s: unexpected read result: %d records from offset %d, first offset %d", when, len(got), from, got[0].Offset)
			}
			at, found, err := n.ref.View().OffsetForTime(1000+from, nil)
			if err != nil || !found || at.Offset != max(from, 85) {
				t.Fatalf("%s: lookup of timestamp %d returned %+v (found %v, error %v)", when, 1000+from, at, found, err)
			}
		}
		if at, found, err := n.ref.View().MaxTimestamp(nil); err != nil || !found || at.Offset != 99 {
			t.Fatalf("%s: maximum timestamp lookup returned %+v (found %v, error %v)", when, at, found, err)
		}
	}
	check("cleaned")
	n.restart()
	check("opened again")
	n.compactLog(2)
	if got := n.read(0); len(got) != 10 || got[0].Offset != 90 {
		t.Fatalf("after second compaction: got %d records from offset %d, want 10 from 90", len(got), got[0].Offset)
	}
	if first := n.ref.View().Source().First; first < 100 {
		t.Fatalf("first index = %d, want at least 100", first)
	}
}

// A small key limit requires a scratch file but does not change the result.
func TestCompactionWithScratchFile(t *testing.T) {
	const keys = 40
	n := newSingleNode(t)
	for round := range 3 {
		for i := range keys {
			if i%3 >= round {
				n.produce(batch.Record{Key: fmt.Append(nil, i), Value: fmt.Append(nil, round)})
			}
		}
		due := n.runMaintenance(compactPolicy, 1)
		due.Compaction.Keys = 4
		hasSpace := false
		c := &Compactor{
			Runtime: actors.Goroutines{}, ScratchDir: t.TempDir(),
			HasScratchSpace: func(int64) bool { return hasSpace },
		}
		var spaceErr *InsufficientSpaceError
		if _, retained, err := c.Compact(n.ref, due); !errors.As(err, &spaceErr) || retained != 0 {
			t.Fatalf("without scratch space: wrote %d bytes, error %v", retained, err)
		}
		hasSpace = true
		if _, _, err := c.Compact(n.ref, due); err != nil || !due.CompactionDue {
			t.Fatalf("due: %v, %v", due.CompactionDue, err)
		}
		if files, err := os.ReadDir(c.ScratchDir); err != nil || len(files) > 0 {
			t.Fatalf("scratch directory contains %v, error %v", files, err)
		}
		seen := map[string]bool{}
		for _, r := range n.read(0) {
			i, _ := strconv.Atoi(string(r.Key))
			if want := min(i%3, round); seen[string(r.Key)] || string(r.Value) != strconv.Itoa(want) {
				t.Fatalf("round %d: key %d has the value %s, want %d alone", round, i, r.Value, want)
			}
			seen[string(r.Key)] = true
		}
		if len(seen) != keys {
			t.Fatalf("round %d: got %d keys, want 40", round, len(seen))
		}
	}
}

// hookRuntime calls onWait instead of performing timed waits.
type hookRuntime struct {
	actors.Goroutines
	onWait func()
}

func (r hookRuntime) Wait(d time.Duration, signals ...<-chan struct{}) int {
	if d == actors.Forever {
		return r.Goroutines.Wait(d, signals...)
	}
	r.onWait()
	return -1
}

// Compaction stops promptly after leadership is lost, even in the scan phase.
func TestCompactionAbortsOnLeadershipLoss(t *testing.T) {
	n := newSingleNode(t)
	for i := range 100 {
		n.produce(batch.Record{Key: fmt.Append(nil, i), Value: make([]byte, 1000)})
	}
	due := n.runMaintenance(compactPolicy, 1)
	due.Compaction.Keys = 4
	depose := func() {
		n.send(&Step{
			From: 2,
			Message: &raftpb.Message{
				Type: raftpb.MsgHeartbeat.Enum(),
				From: new(uint64(7)),
				To:   new(uint64(singleReplicaID)),
				Term: new(uint64(due.Epoch) + 1),
			},
		})
		if n.ref.View().Role == Leader {
			t.Fatal("replica is still the leader")
		}
	}
	c := &Compactor{Runtime: hookRuntime{onWait: depose}, Limiter: ratelimit.New(1000)}
	c.Limiter.Reserve(c.Runtime.Now(), 1<<20) // the first read must wait
	if read, retained, err := c.Compact(n.ref, due); !errors.Is(err, ErrCompactionAborted) || read > 2000 ||
		retained != 0 {
		t.Errorf("got %d bytes read, %d retained, error %v; want an early abort", read, retained, err)
	}
}

// The required space decreases as compaction proceeds, and compaction aborts if space runs out.
func TestCompactionChecksDiskSpace(t *testing.T) {
	n := newSingleNode(t)
	for i := range 10 {
		n.produce(batch.Record{Key: fmt.Append(nil, i), Value: make([]byte, compactionEntryBytes/2)})
	}
	due := n.runMaintenance(compactPolicy, 1)
	var requested []int64
	end := 3
	c := &Compactor{Runtime: actors.Goroutines{}, HasSpace: func(left int64, started bool) bool {
		requested = append(requested, left)
		return !started || len(requested) < end
	}}
	if _, retained, err := c.Compact(n.ref, due); !errors.Is(err, errLowDiskSpace) ||
		retained > 3*compactionEntryBytes || len(requested) != end {
		t.Errorf("got %d bytes retained, error %v; want errLowDiskSpace", retained, err)
	}
	requested, end = nil, 1000
	if _, _, err := c.Compact(n.ref, due); err != nil {
		t.Fatal(err)
	}
	if !slices.IsSortedFunc(requested, func(a, b int64) int { return cmp.Compare(b, a) }) ||
		requested[0] < 5*compactionEntryBytes || requested[len(requested)-1] > compactionEntryBytes {
		t.Errorf("space checks = %d, want a decreasing sequence", requested)
	}
}

// A view obtained before compaction reads records from their new location.
func TestStaleViewReadableAfterCompaction(t *testing.T) {
	n := newSingleNode(t)
	for i := range 50 {
		// most do not fit into the tail
		n.produce(batch.Record{Key: fmt.Append(nil, i%5), Value: make([]byte, logreader.TailBytes/20)})
	}
	old := n.ref.View()
	n.compactLog(1)
	first := old.Source().First
	if _, err := n.store.Entries(singleReplicaID, first, first+1, 0); !errors.Is(err, storage.ErrOutOfRange) {
		t.Fatalf("reading reclaimed entries: got %v, want ErrOutOfRange", err)
	}
	chunks, err := old.Read(0, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: old.HighWatermark})
	if err != nil || len(chunks) == 0 {
		t.Fatalf("%d chunks, %v", len(chunks), err)
	}
	if b, _, ok := batch.Next(chunks[0]); !ok || b.BaseOffset() != 45 {
		t.Fatalf("first batch offset = %d, want 45", b.BaseOffset())
	}
}

// Offsets deleted by retention are out of range, and compaction entries from an old epoch are
// rejected.
func TestRetentionTrimsLog(t *testing.T) {
	n := newSingleNode(t)
	for i := range 10 {
		n.produce(batch.Record{Timestamp: int64(i), Value: []byte("v")})
	}
	policy := compactPolicy
	policy.Compact, policy.Delete, policy.RetentionMS = false, true, 5
	if got := n.runMaintenance(policy, 14); got.NewLogStart != -1 || got.CompactionDue {
		t.Fatalf("%+v", got)
	}
	if got := n.runMaintenance(policy, 15); got.NewLogStart != 10 {
		t.Fatalf("%+v", got)
	}
	v := n.ref.View()
	if v.LogStart != 10 || v.HighWatermark != 10 {
		t.Fatalf("[%d, %d)", v.LogStart, v.HighWatermark)
	}
	var protocolErr *protocol.Error
	if _, err := v.Read(9, logreader.Limits{MaxBytes: 1, Upto: 10}); !errors.As(err, &protocolErr) ||
		protocolErr.Kafka != kerr.OffsetOutOfRange {
		t.Fatalf("read below log start: got %v, want OFFSET_OUT_OF_RANGE", err)
	}
	n.ref.Send(&AppendCompacted{Epoch: v.Epoch - 1, Done: func(err *protocol.Error) { protocolErr = err }})
	if protocolErr == nil || protocolErr.Kafka != kerr.NotLeaderForPartition {
		t.Fatalf("stale epoch: got %v, want NOT_LEADER_OR_FOLLOWER", protocolErr)
	}
}
