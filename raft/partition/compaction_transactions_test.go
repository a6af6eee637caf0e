package partition

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// txnLogModel is a reference model of a log with transactions.
type txnLogModel struct {
	written  map[int64]batch.Record // by offset
	outcomes map[int64]*bool        // by offset: true if committed; nil if non-transactional
	open     map[int64]*bool        // by producer: outcome of the open transaction
	passes   []compactionPass       // the compacted offset after every attempted compaction
}

// writeKeyed writes a random batch, which is transactional if producer > 0.
func (l *txnLogModel) writeKeyed(t *rapid.T, s *singleReplica, producer int64, time int64) {
	b := drawKeyed(t, time)
	if producer > 0 {
		b.SetProducer(producer, 0, batch.NoSequence)
		b.SetTransaction(true, false)
		if l.open[producer] == nil {
			l.open[producer] = new(bool)
		}
	}

	at, err := s.p.Stage(b, StageOptions{AppendTime: -1})
	if err != nil {
		t.Fatal(err)
	}
	s.propose()
	s.apply()

	for i, r := range decodeRecords(t, []batch.Batch{b}) {
		r.Offset = at.BaseOffset + int64(i)
		l.written[r.Offset] = r
		if producer > 0 {
			l.outcomes[r.Offset] = l.open[producer]
		}
	}
}

// isCommitted reports whether the record at offset is non-transactional or committed.
func (l *txnLogModel) isCommitted(offset int64) bool {
	return l.outcomes[offset] == nil || *l.outcomes[offset]
}

// check compares a read_committed consumer's view with the model.
func (l *txnLogModel) check(t *rapid.T, s *singleReplica, now int64) {
	raw := s.visibleBatches()
	stable := s.p.LastStable()

	// The consumer receives only committed records, unchanged.
	seen := map[int64]bool{}
	for _, r := range decodeRecords(t, readCommitted(raw, s.p, s.p.Start(), stable)) {
		want := l.written[r.Offset]
		if !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) {
			t.Fatalf("got record %+v, want %+v", r, want)
		}
		if !l.isCommitted(r.Offset) {
			t.Fatalf("the uncommitted record at offset %d is visible", r.Offset)
		}
		seen[r.Offset] = true
	}

	// Only superseded records and expired tombstones in the compacted range may be missing.
	latest := map[string]int64{}
	for offset, r := range l.written {
		if offset < s.p.compaction.Upto && l.isCommitted(offset) {
			latest[string(r.Key)] = max(latest[string(r.Key)], offset)
		}
	}
	due := int64(0)
	for _, pass := range l.passes {
		if now-pass.time > eagerPolicy.TombstoneMS {
			due = pass.upto
		}
	}

	for offset, r := range l.written {
		wanted := offset >= s.p.compaction.Upto || latest[string(r.Key)] == offset && (r.Value != nil || offset >= due)
		if offset >= s.p.Start() && offset < stable && l.isCommitted(offset) && wanted && !seen[offset] {
			t.Fatalf("committed offset %d is missing; compacted to %d, last stable offset %d",
				offset, s.p.compaction.Upto, stable)
		}
	}

	checkMarkersRetained(t, s, raw)
}

// checkMarkersRetained verifies that retained records of completed transactions are followed by a
// marker, which coordinators need on replay.
func checkMarkersRetained(t *rapid.T, s *singleReplica, raw []batch.Batch) {
	pending := map[int64]bool{}
	for _, b := range raw {
		switch {
		case !b.Transactional() || b.Count() == 0:
		case b.Control():
			delete(pending, b.ProducerID())
		default:
			pending[b.ProducerID()] = true
		}
	}

	for id := range pending {
		if s.p.producers[id].openTxnStart() == noTransaction {
			t.Fatalf("records of producer %d were retained without their marker", id)
		}
	}
}

// Compaction retains each key's latest committed record, removes aborted records, stops at the last
// stable offset, and retains markers while their transactions have records.
func TestCompactionWithTransactions(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		s := newSingleReplica(t, Limits{
			Aborted: 1 + uniformByte.Draw(t, "aborted")/64,
			Keys:    1 + uniformByte.Draw(t, "keys")/16,
		})
		s.p.segments.targetBytes = 300
		l := &txnLogModel{written: map[int64]batch.Record{}, outcomes: map[int64]*bool{}, open: map[int64]*bool{}}
		now := int64(1000)

		for range 10 + uniformByte.Draw(t, "steps")/6 {
			now += int64(uniformByte.Draw(t, "pause")) * 4
			producer := 1 + int64(uniformByte.Draw(t, "producer")/86)

			switch action := uniformByte.Draw(t, "what"); {
			case action < 50:
				l.writeKeyed(t, s, 0, now)
			case action < 140:
				l.writeKeyed(t, s, producer, now)
			case action < 190:
				outcome := l.open[producer]
				commit := uniformByte.Draw(t, "commit") < 128
				if outcome != nil {
					*outcome = commit
				}
				delete(l.open, producer)
				s.endTxn(producer, 0, commit)
			case action < 200:
				s.trim(s.p.start + int64(uniformByte.Draw(t, "trim"))*(s.p.next-s.p.start)/512)
			case action < 205:
				s.restart()
			default:
				c, ok := s.p.PlanCompaction(eagerPolicy, now)
				if !ok {
					continue
				}
				if c.Upto > s.p.LastStable() {
					t.Fatalf("compaction end %d exceeds last stable offset %d", c.Upto, s.p.LastStable())
				}

				entries := s.compact(c, 200)
				if uniformByte.Draw(t, "interrupted") < 40 {
					entries = entries[:len(entries)/2]
				}
				s.stageEntries(entries)
				l.passes = append(l.passes, compactionPass{upto: s.p.compaction.Upto, time: now})
			}

			l.check(t, s, now)
		}
	})
}

// Compaction finds all aborted transactions with bounded memory.
func TestCompactionWithManyAbortedTransactions(t *testing.T) {
	const transactions, committed, keys = 500, 3, 64
	s := newSingleReplica(t, Limits{Aborted: 1, Keys: keys})
	s.p.segments.targetBytes = 1 << 20 // a single segment
	for i := range transactions {
		b := batch.Build([]batch.Record{{Key: fmt.Append(nil, i%3), Value: []byte("v")}})
		b.SetProducer(7, 0, batch.NoSequence)
		b.SetTransaction(true, false)
		s.commitBatch(b)
		s.endTxn(7, 0, i < committed)
	}

	c, ok := s.p.PlanCompaction(eagerPolicy, 1)
	if !ok {
		t.Fatal("no compaction is due")
	}
	if c.AbortedFrom <= c.Dirty {
		t.Fatalf("setup: aborts are tracked from offset %d, want above the dirty offset %d", c.AbortedFrom, c.Dirty)
	}

	// One scan stops before it exceeds the memory limit.
	to, aborts, err := NewCompactor(c, 1<<20).scanAbortedRange(s.iterateBatches, c.Dirty, c.Upto)
	if err != nil {
		t.Fatalf("scan for aborted transactions: %v", err)
	}
	if len(aborts) > keys {
		t.Errorf("one scan returned %d transactions, want at most %d", len(aborts), keys)
	}
	if to == c.Upto {
		t.Errorf("one scan reached the compaction end %d, want it to stop earlier", to)
	}

	s.stageEntries(s.compact(c, 1<<20))
	for _, b := range s.visibleBatches() {
		if !b.Control() && b.BaseOffset() < c.Upto && b.BaseOffset() >= 2*committed {
			t.Fatalf("aborted offset %d was retained", b.BaseOffset())
		}
	}
}

// A marker is removed only after its records are removed and the tombstone retention has passed.
func TestCompactionRemovesMarkersAfterRecords(t *testing.T) {
	s := newSingleReplica(t, Limits{})
	s.p.segments.targetBytes = 1
	keyed := func(key string) {
		b := batch.Build([]batch.Record{{Key: []byte(key), Value: []byte("v")}})
		b.SetProducer(7, 0, batch.NoSequence)
		b.SetTransaction(true, false)
		s.commitBatch(b)
	}

	compact := func(now int64, want ...int64) {
		t.Helper()
		c, ok := s.p.PlanCompaction(eagerPolicy, now)
		if !ok {
			t.Fatalf("no compaction due at %d", now)
		}
		s.stageEntries(s.compact(c, 1<<20))

		var left []int64
		for _, b := range s.visibleBatches() {
			left = append(left, b.BaseOffset())
		}
		if !slices.Equal(left, want) {
			t.Fatalf("compaction at time %d retained offsets %v, want %v", now, left, want)
		}
	}

	keyed("a") // 0, and its marker at 1
	s.endTxn(7, 0, true)
	keyed("b") // 2, aborted by 3
	s.endTxn(7, 0, false)
	compact(10_000, 0, 1, 3)

	keyed("a") // 4, which replaces the first, and its marker at 5
	s.endTxn(7, 0, true)
	compact(12_000, 1, 4, 5) // the abort marker has expired

	s.commitBatch(batch.Build([]batch.Record{{Key: []byte("c"), Value: []byte("v")}}))
	compact(14_000, 4, 5, 6)
}
