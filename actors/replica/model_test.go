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
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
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
func (m *logModel) write() {
	m.t.Helper()
	all := make([]batch.Record, 1+m.IntN(6))
	for i := range all {
		r := batch.Record{Timestamp: m.now - int64(m.IntN(3000)), Key: fmt.Append(nil, "k", m.IntN(8))}
		if m.IntN(3) > 0 {
			r.Value = append(fmt.Append(nil, "v", len(m.written)+i, "/"), make([]byte, m.IntN(2)*m.IntN(20_000))...)
		}
		if m.IntN(8) == 0 {
			r.Key, r.Value = nil, []byte("without a key")
		}
		if m.IntN(8) == 0 {
			r.Timestamp = -1
		}
		all[i] = r
	}

	b, err := batch.Build(all).Recompress(int8(m.IntN(2) * 2))
	if err != nil {
		m.t.Fatal(err)
	}

	base := int64(len(m.written))
	m.ref.Append(&AppendRequest{Batches: b, Epoch: -1, Done: func(a AppendResult) {
		if a.Err != nil {
			m.t.Fatalf("append at offset %d: %v", base, a.Err)
		}
		requireEqual(m.t, "base offset of the append", a.BaseOffset, base)
	}})

	for i, r := range all {
		r.Offset = base + int64(i)
		m.written = append(m.written, r)
		m.epochs = append(m.epochs, m.ref.View().Epoch)
		if r.Key != nil {
			m.latest[string(r.Key)] = r.Offset
		}
	}
}

// trimOrCompact randomly runs DeleteRecords, time retention or compaction.
func (m *logModel) trimOrCompact() {
	m.t.Helper()
	v := m.ref.View()
	switch m.IntN(4) {
	case 0:
		m.ref.Trim(&Trim{
			Offset: v.LogStart + m.Int64N(v.HighWatermark-v.LogStart+1),
			Done: func(_ int64, err *protocol.Error) {
				if err != nil {
					m.t.Fatal(err)
				}
			},
		})

	case 1:
		policy := compactPolicy
		policy.Delete, policy.Compact, policy.RetentionMS = true, false, 10_000
		m.runMaintenance(policy, m.now)

	default:
		policy := compactPolicy
		policy.TombstoneMS = 2000
		t := m.runMaintenance(policy, m.now)
		if !t.CompactionDue {
			return
		}
		if _, _, err := (&Compactor{Runtime: actors.Goroutines{}}).Compact(m.ref, t); err != nil {
			m.t.Fatal(err)
		}
	}
}

func (m *logModel) step() {
	m.t.Helper()
	m.now += int64(m.IntN(600))
	switch op := m.IntN(20); {
	case op < 13:
		m.write()
	case op < 19:
		m.trimOrCompact()
	default:
		m.restart()
	}
}

// checkRetainedRecords reads the entire log, verifies it against the model and returns the records.
func (m *logModel) checkRetainedRecords(v *View) []batch.Record {
	m.t.Helper()
	seen := m.readView(v, v.LogStart)

	last := int64(-1)
	present := map[int64]bool{}
	for _, r := range seen {
		want := m.written[r.Offset]
		if r.Offset <= last {
			m.t.Fatalf("got offset %d after offset %d, want increasing offsets", r.Offset, last)
		}
		if !bytes.Equal(r.Key, want.Key) {
			m.t.Fatalf("offset %d: got key %q, want %q", r.Offset, r.Key, want.Key)
		}
		if !bytes.Equal(r.Value, want.Value) {
			m.t.Fatalf("offset %d: got value %.20q (%d bytes), want %.20q (%d bytes)",
				r.Offset, r.Value, len(r.Value), want.Value, len(want.Value))
		}
		if r.Timestamp != want.Timestamp {
			m.t.Fatalf("offset %d: got timestamp %d, want %d", r.Offset, r.Timestamp, want.Timestamp)
		}

		last = r.Offset
		present[r.Offset] = true
	}

	for key, offset := range m.latest {
		if offset >= v.LogStart && m.written[offset].Value != nil && !present[offset] {
			m.t.Fatalf("latest record of key %s at offset %d is missing", key, offset)
		}
	}

	for offset := max(v.LogStart, v.Source().Cleaned.Upto); offset < v.HighWatermark; offset++ {
		if !present[offset] {
			m.t.Fatalf("uncompacted offset %d is missing", offset)
		}
	}
	return seen
}

// check compares all view queries with the model.
func (m *logModel) check() {
	m.t.Helper()
	v := m.ref.View()
	if v.HighWatermark != int64(len(m.written)) {
		m.t.Fatalf("high watermark = %d, want %d", v.HighWatermark, len(m.written))
	}
	seen := m.checkRetainedRecords(v)

	if v.LogStart < v.HighWatermark {
		from := v.LogStart + m.Int64N(v.HighWatermark-v.LogStart)
		m.readView(v, from)
		stored := *v
		stored.SetCaches(nil, nil) // bypass the caches
		m.readView(&stored, from)
		m.checkBoundedRead(&stored, from)
	}

	m.checkTimes(v, seen)
	m.checkEpochs(v)
}

// checkBoundedRead reads up to a random offset, like a read_committed consumer.
func (m *logModel) checkBoundedRead(v *View, from int64) {
	m.t.Helper()
	upto := from + 1 + m.Int64N(v.HighWatermark-from)
	chunks, err := v.Read(from, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: upto})
	if err != nil {
		m.t.Fatalf("read of [%d, %d): %v", from, upto, err)
	}
	if len(chunks) == 0 {
		m.t.Fatalf("read of [%d, %d): got no chunks, want at least one", from, upto)
	}

	b, _, ok := batch.Next(chunks[0])
	if !ok {
		m.t.Fatalf("read of [%d, %d): the first chunk has no complete batch", from, upto)
	}
	if b.NextOffset() <= from {
		m.t.Fatalf("read of [%d, %d): got next offset %d, want more than %d", from, upto, b.NextOffset(), from)
	}
}

// checkTimes verifies ListOffsets timestamp lookups.
func (m *logModel) checkTimes(v *View, seen []batch.Record) {
	m.t.Helper()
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

	for _, ms := range []int64{0, m.Int64N(m.now + 1), m.now - m.Int64N(4000), largest} {
		ms = max(ms, 0)
		want := first(ms)
		lookup := fmt.Sprintf("OffsetForTime(%d) in [%d, %d)", ms, v.LogStart, v.HighWatermark)
		at, found, err := v.OffsetForTime(ms, nil)
		requireEqual(m.t, lookup+": error", err, nil)
		requireEqual(m.t, lookup+": found", found, want >= 0)
		if found {
			requireEqual(m.t, lookup+": offset", at.Offset, want)
			requireEqual(m.t, lookup+": timestamp", at.Timestamp, m.written[want].Timestamp)
			requireEqual(m.t, lookup+": epoch", at.Epoch, m.epochs[want])
		}
	}

	lookup := fmt.Sprintf("MaxTimestamp() in [%d, %d)", v.LogStart, v.HighWatermark)
	at, found, err := v.MaxTimestamp(nil)
	requireEqual(m.t, lookup+": error", err, nil)
	requireEqual(m.t, lookup+": found", found, len(seen) > 0)
	if found {
		requireEqual(m.t, lookup+": timestamp", at.Timestamp, largest)
		requireEqual(m.t, lookup+": offset", at.Offset, first(largest))
	}
}

// checkEpochs verifies that OffsetForLeaderEpoch never reports a truncation.
func (m *logModel) checkEpochs(v *View) {
	m.t.Helper()
	for offset, epoch := range m.epochs {
		gotEpoch, end := v.EpochEnd(epoch)
		if gotEpoch != epoch {
			m.t.Fatalf("EpochEnd(%d) returned epoch %d, want the same epoch", epoch, gotEpoch)
		}
		if end <= int64(offset) {
			m.t.Fatalf("EpochEnd(%d) returned offset %d, which implies a truncation of offset %d", epoch, end, offset)
		}
		if got := v.EpochOf(int64(offset)); int64(offset) >= v.LogStart && got != epoch {
			m.t.Fatalf("offset %d has epoch %d, not %d", offset, got, epoch)
		}
	}
}

// After any sequence of writes, compactions, trims and restarts, the log retains the latest value
// of each key at its offset, reads make progress, and timestamp and epoch lookups are correct.
func TestLogMatchesModel(t *testing.T) {
	for seed := range longtest.Size[uint64](3, 15) {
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
