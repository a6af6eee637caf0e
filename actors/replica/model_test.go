package replica

import (
	"bytes"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// logModel runs seeded random operations on a partition. It tracks every written record and the
// latest offset of each key.
type logModel struct {
	*singleNode
	*rand.Rand
	t       testing.TB
	written []batch.Record
	epochs  []int32 // leader epoch of each record
	latest  map[string]int64
	now     int64
}

func newLogModel(t testing.TB, n *singleNode, seed uint64) *logModel {
	return &logModel{singleNode: n, Rand: rand.New(rand.NewPCG(seed, 0)), t: t, latest: map[string]int64{}, now: 10_000}
}

// write produces a batch over few keys; some records are tombstones, some have no key or no time.
func (h *logModel) write() {
	h.t.Helper()
	all := make([]batch.Record, 1+h.IntN(6))
	for i := range all {
		r := batch.Record{Timestamp: h.now - int64(h.IntN(3000)), Key: fmt.Append(nil, "k", h.IntN(8))}
		if h.IntN(3) > 0 {
			r.Value = append(fmt.Append(nil, "v", len(h.written)+i, "/"), make([]byte, h.IntN(2)*h.IntN(20_000))...)
		}
		if h.IntN(8) == 0 {
			r.Key, r.Value = nil, []byte("without a key")
		}
		if h.IntN(8) == 0 {
			r.Timestamp = -1
		}
		all[i] = r
	}
	b, err := batch.Build(all).Recompress(int8(h.IntN(2) * 2))
	if err != nil {
		h.t.Fatal(err)
	}
	base := int64(len(h.written))
	h.ref.Append(&AppendRequest{Batches: b, Epoch: -1, Done: func(a AppendResult) {
		if a.Err != nil || a.BaseOffset != base {
			h.t.Fatalf("appended at %d, want %d: %v", a.BaseOffset, base, a.Err)
		}
	}})
	for i, r := range all {
		r.Offset = base + int64(i)
		h.written, h.epochs = append(h.written, r), append(h.epochs, h.ref.View().Epoch)
		if r.Key != nil {
			h.latest[string(r.Key)] = r.Offset
		}
	}
}

// trimOrCompact randomly runs DeleteRecords, time retention or compaction.
func (h *logModel) trimOrCompact() {
	h.t.Helper()
	v := h.ref.View()
	switch h.IntN(4) {
	case 0:
		h.ref.Trim(&Trim{
			Offset: v.LogStart + h.Int64N(v.HighWatermark-v.LogStart+1),
			Done: func(_ int64, err *protocol.Error) {
				if err != nil {
					h.t.Fatal(err)
				}
			},
		})
	case 1:
		policy := compactPolicy
		policy.Delete, policy.Compact, policy.RetentionMS = true, false, 10_000
		h.runMaintenance(policy, h.now)
	default:
		policy := compactPolicy
		policy.TombstoneMS = 2000
		t := h.runMaintenance(policy, h.now)
		if !t.CompactionDue {
			return
		}
		if _, _, err := (&Compactor{Runtime: actors.Goroutines{}}).Compact(h.ref, t); err != nil {
			h.t.Fatal(err)
		}
	}
}

func (h *logModel) step() {
	h.t.Helper()
	h.now += int64(h.IntN(600))
	switch op := h.IntN(20); {
	case op < 13:
		h.write()
	case op < 19:
		h.trimOrCompact()
	default:
		h.restart()
	}
}

// checkRetainedRecords reads the entire log, verifies it against the model and returns the records.
func (h *logModel) checkRetainedRecords(v *View) []batch.Record {
	h.t.Helper()
	seen := h.readView(v, v.LogStart)
	last := int64(-1)
	present := map[int64]bool{}
	for _, r := range seen {
		want := h.written[r.Offset]
		if r.Offset <= last || !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) ||
			r.Timestamp != want.Timestamp {
			h.t.Fatalf("record at offset %d (after %d) is out of order or modified", r.Offset, last)
		}
		last, present[r.Offset] = r.Offset, true
	}
	for key, offset := range h.latest {
		if offset >= v.LogStart && h.written[offset].Value != nil && !present[offset] {
			h.t.Fatalf("latest record of key %s at offset %d is missing", key, offset)
		}
	}
	for offset := max(v.LogStart, v.Source().Cleaned.Upto); offset < v.HighWatermark; offset++ {
		if !present[offset] {
			h.t.Fatalf("uncompacted offset %d is missing", offset)
		}
	}
	return seen
}

// check compares all view queries with the model.
func (h *logModel) check() {
	h.t.Helper()
	v := h.ref.View()
	if v.HighWatermark != int64(len(h.written)) {
		h.t.Fatalf("high watermark = %d, want %d", v.HighWatermark, len(h.written))
	}
	seen := h.checkRetainedRecords(v)
	if v.LogStart < v.HighWatermark {
		from := v.LogStart + h.Int64N(v.HighWatermark-v.LogStart)
		h.readView(v, from)
		stored := *v
		stored.SetCaches(nil, nil) // bypass the caches
		h.readView(&stored, from)
		h.checkBoundedRead(&stored, from)
	}
	h.checkTimes(v, seen)
	h.checkEpochs(v)
}

// checkBoundedRead reads up to a random offset, like a read_committed consumer.
func (h *logModel) checkBoundedRead(v *View, from int64) {
	h.t.Helper()
	upto := from + 1 + h.Int64N(v.HighWatermark-from)
	chunks, err := v.Read(from, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: upto})
	if err != nil || len(chunks) == 0 {
		h.t.Fatalf("offset %d up to %d: %d chunks, %v", from, upto, len(chunks), err)
	}
	if b, _, ok := batch.Next(chunks[0]); !ok || b.NextOffset() <= from {
		h.t.Fatalf("offset %d up to %d leads to %d", from, upto, b.NextOffset())
	}
}

// checkTimes verifies ListOffsets timestamp lookups.
func (h *logModel) checkTimes(v *View, seen []batch.Record) {
	h.t.Helper()
	first := func(ms int64) int64 {
		for _, r := range seen {
			if r.Timestamp >= ms {
				return r.Offset
			}
		}
		return -1
	}
	largest := int64(math.MinInt64)
	for _, r := range seen {
		largest = max(largest, r.Timestamp)
	}
	for _, ms := range []int64{0, h.Int64N(h.now + 1), h.now - h.Int64N(4000), largest} {
		ms = max(ms, 0)
		at, found, err := v.OffsetForTime(ms, nil)
		if want := first(ms); err != nil || found != (want >= 0) || found && at.Offset != want {
			h.t.Fatalf("lookup of timestamp %d in [%d, %d) returned %+v (found %v, error %v), want %d",
				ms, v.LogStart, v.HighWatermark, at, found, err, want)
		}
		if found && (at.Timestamp != h.written[at.Offset].Timestamp || at.Epoch != h.epochs[at.Offset]) {
			h.t.Fatalf("lookup of timestamp %d returned %+v, want timestamp %d and epoch %d",
				ms, at, h.written[at.Offset].Timestamp, h.epochs[at.Offset])
		}
	}
	at, found, err := v.MaxTimestamp(nil)
	if err != nil || found != (len(seen) > 0) || found && (at.Timestamp != largest || at.Offset != first(largest)) {
		h.t.Fatalf("maximum timestamp lookup in [%d, %d) returned %+v (found %v, error %v), want %d at %d",
			v.LogStart, v.HighWatermark, at, found, err, largest, first(largest))
	}
}

// checkEpochs verifies that OffsetForLeaderEpoch never reports a truncation.
func (h *logModel) checkEpochs(v *View) {
	h.t.Helper()
	for offset, epoch := range h.epochs {
		if got, end := v.EpochEnd(epoch); got != epoch || end <= int64(offset) {
			h.t.Fatalf("offset %d, epoch %d: EpochEnd = (%d, %d), which implies truncation", offset, epoch, got, end)
		}
		if got := v.EpochOf(int64(offset)); int64(offset) >= v.LogStart && got != epoch {
			h.t.Fatalf("offset %d has epoch %d, not %d", offset, got, epoch)
		}
	}
}

// After any sequence of writes, compactions, trims and restarts, the log retains the latest value
// of each key at its offset, reads make progress, and timestamp and epoch lookups are correct.
func TestLogMatchesModel(t *testing.T) {
	for seed := range uint64(15) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := newLogModel(t, newSingleNode(t), seed)
			for range 50 {
				h.step()
				h.check()
			}
		})
	}
}

// This variant uses the Badger store, which persists entries and reclaims space.
func TestLogMatchesModelOnBadger(t *testing.T) {
	dir := t.TempDir()
	var store *badger.Store
	open := func() storage.Store {
		if store != nil {
			if err := store.Close(); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		if store, err = badger.Open(badger.Options{Dir: dir, Fatal: func(err error) { t.Fatal(err) }}); err != nil {
			t.Fatal(err)
		}
		return store
	}
	h := newLogModel(t, newSingleNodeWithStore(t, open(), open), 1)
	t.Cleanup(func() { store.Close() })
	for range 60 {
		h.step()
		h.check()
	}
}
