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

	if !called {
		n.t.Fatal("Maintain did not complete")
	}
	if got.Err != nil {
		n.t.Fatalf("Maintain failed on the leader: %v", got.Err)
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

	steps := []struct {
		name    string
		now     int64
		append  bool
		wantDue bool
	}{
		{name: "first append", now: 50_000, append: true},
		{name: "idle for exactly segment.ms", now: 51_000},
		{name: "an append restarts the period", now: 51_001, append: true},
		{name: "idle for more than segment.ms", now: 52_002, wantDue: true},
	}
	for _, step := range steps {
		if step.append {
			n.produce(batch.Record{Timestamp: 1, Key: []byte("k"), Value: []byte("v")})
		}
		if got := n.runMaintenance(policy, step.now).CompactionDue; got != step.wantDue {
			t.Fatalf("%s: CompactionDue = %t, want %t", step.name, got, step.wantDue)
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

	// Compaction retains offsets 85 to 94, one per key. Five uncompacted records follow.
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
		requireEqual(t, when+": number of records", len(got), 15)
		requireEqual(t, when+": first compacted offset", got[0].Offset, 85)
		requireEqual(t, when+": last compacted offset", got[9].Offset, 94)
		requireEqual(t, when+": last offset", got[14].Offset, 99)

		for from := int64(0); from < 100; from++ {
			wantFirst := max(from, 85)
			read := fmt.Sprintf("%s: read from offset %d", when, from)
			records := n.read(from)
			requireEqual(t, read+": number of records", int64(len(records)), min(15, 100-from))
			requireEqual(t, read+": first offset", records[0].Offset, wantFirst)

			lookup := fmt.Sprintf("%s: OffsetForTime(%d)", when, 1000+from)
			at, found, err := n.ref.View().OffsetForTime(1000+from, nil)
			requireEqual(t, lookup+": error", err, nil)
			requireEqual(t, lookup+": found", found, true)
			requireEqual(t, lookup+": offset", at.Offset, wantFirst)
		}

		at, found, err := n.ref.View().MaxTimestamp(nil)
		requireEqual(t, when+": MaxTimestamp: error", err, nil)
		requireEqual(t, when+": MaxTimestamp: found", found, true)
		requireEqual(t, when+": MaxTimestamp: offset", at.Offset, 99)
	}

	check("cleaned")
	n.restart()
	check("opened again")

	// A second compaction covers the whole log, so all original entries are reclaimed.
	n.compactLog(2)
	got := n.read(0)
	requireEqual(t, "records after the second compaction", len(got), 10)
	requireEqual(t, "first offset after the second compaction", got[0].Offset, 90)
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
		requireEqual(t, "CompactionDue", due.CompactionDue, true)
		due.Compaction.Keys = 4
		hasSpace := false
		c := &Compactor{
			Runtime: actors.Goroutines{}, ScratchDir: t.TempDir(),
			HasScratchSpace: func(int64) bool { return hasSpace },
		}

		// Without scratch space, compaction fails before it writes anything.
		_, retained, err := c.Compact(n.ref, due)
		var spaceErr *InsufficientSpaceError
		if !errors.As(err, &spaceErr) {
			t.Fatalf("without scratch space: got error %v, want an InsufficientSpaceError", err)
		}
		requireEqual(t, "bytes retained without scratch space", retained, 0)

		// With space, it succeeds and removes its scratch file.
		hasSpace = true
		if _, _, err := c.Compact(n.ref, due); err != nil {
			t.Fatalf("with scratch space: %v", err)
		}
		files, err := os.ReadDir(c.ScratchDir)
		if err != nil {
			t.Fatal(err)
		}
		if len(files) > 0 {
			t.Fatalf("scratch directory contains %v, want no files", files)
		}

		// Each key remains once, with the value of the last round that wrote it.
		seen := map[string]bool{}
		for _, r := range n.read(0) {
			i, _ := strconv.Atoi(string(r.Key))
			if seen[string(r.Key)] {
				t.Fatalf("round %d: key %d occurs again at offset %d, want it once", round, i, r.Offset)
			}
			if want := min(i%3, round); string(r.Value) != strconv.Itoa(want) {
				t.Fatalf("round %d: key %d has the value %s, want %d", round, i, r.Value, want)
			}
			seen[string(r.Key)] = true
		}
		if len(seen) != keys {
			t.Fatalf("round %d: got %d keys, want %d", round, len(seen), keys)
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

	read, retained, err := c.Compact(n.ref, due)

	if !errors.Is(err, ErrCompactionAborted) {
		t.Errorf("got error %v, want %v", err, ErrCompactionAborted)
	}
	if read > 2000 {
		t.Errorf("read %d bytes before the abort, want at most 2000", read)
	}
	checkEqual(t, "bytes retained", retained, 0)
}

// The required space decreases as compaction proceeds, and compaction aborts if space runs out.
func TestCompactionChecksDiskSpace(t *testing.T) {
	n := newSingleNode(t)
	for i := range 10 {
		n.produce(batch.Record{Key: fmt.Append(nil, i), Value: make([]byte, compactionEntryBytes/2)})
	}
	due := n.runMaintenance(compactPolicy, 1)

	var requested []int64
	failingCheck := 3
	c := &Compactor{Runtime: actors.Goroutines{}, HasSpace: func(left int64, started bool) bool {
		requested = append(requested, left)
		return !started || len(requested) < failingCheck
	}}

	// Space runs out at the third check.
	_, retained, err := c.Compact(n.ref, due)
	if !errors.Is(err, errLowDiskSpace) {
		t.Errorf("got error %v, want %v", err, errLowDiskSpace)
	}
	if retained > 3*compactionEntryBytes {
		t.Errorf("retained %d bytes before the abort, want at most %d", retained, 3*compactionEntryBytes)
	}
	checkEqual(t, "space checks before the abort", len(requested), failingCheck)

	// With enough space, each check requests only the bytes that remain to be written.
	requested = nil
	failingCheck = 1000
	if _, _, err := c.Compact(n.ref, due); err != nil {
		t.Fatal(err)
	}
	if !slices.IsSortedFunc(requested, func(a, b int64) int { return cmp.Compare(b, a) }) {
		t.Errorf("space checks = %d, want a decreasing sequence", requested)
	}
	if first := requested[0]; first < 5*compactionEntryBytes {
		t.Errorf("the first check requested %d bytes, want at least %d", first, 5*compactionEntryBytes)
	}
	if last := requested[len(requested)-1]; last > compactionEntryBytes {
		t.Errorf("the last check requested %d bytes, want at most %d", last, compactionEntryBytes)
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
	if err != nil {
		t.Fatalf("read from the stale view: %v", err)
	}
	if len(chunks) == 0 {
		t.Fatal("read from the stale view: got no chunks, want at least one")
	}
	b, _, ok := batch.Next(chunks[0])
	requireEqual(t, "the first chunk has a complete batch", ok, true)
	checkEqual(t, "offset of the first batch", b.BaseOffset(), 45)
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

	// The newest record has timestamp 9, so the log expires after time 14.
	result := n.runMaintenance(policy, 14)
	requireEqual(t, "NewLogStart before the expiry", result.NewLogStart, -1)
	requireEqual(t, "CompactionDue", result.CompactionDue, false)

	result = n.runMaintenance(policy, 15)
	requireEqual(t, "NewLogStart after the expiry", result.NewLogStart, 10)
	v := n.ref.View()
	requireEqual(t, "log start", v.LogStart, 10)
	requireEqual(t, "high watermark", v.HighWatermark, 10)

	_, err := v.Read(9, logreader.Limits{MaxBytes: 1, Upto: 10})
	var readErr *protocol.Error
	if !errors.As(err, &readErr) {
		t.Fatalf("read below log start: got %v, want OFFSET_OUT_OF_RANGE", err)
	}
	checkKafkaError(t, "read below log start", readErr, kerr.OffsetOutOfRange)

	var appendErr *protocol.Error
	n.ref.Send(&AppendCompacted{Epoch: v.Epoch - 1, Done: func(err *protocol.Error) { appendErr = err }})
	checkKafkaError(t, "compaction entry of a stale epoch", appendErr, kerr.NotLeaderForPartition)
}
