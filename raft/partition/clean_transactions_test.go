package partition

import (
	"bytes"
	"fmt"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// ledger is what was written to a log over which transactions run, in the plainest way.
type ledger struct {
	written map[int64]batch.Record // by offset
	of      map[int64]*bool        // whether an offset's transaction was committed; nil without one
	open    map[int64]*bool        // by producer: the outcome that its transaction is going to have
}

// keyed writes a batch over few keys, of a producer's transaction or of nobody's.
func (l *ledger) keyed(t *rapid.T, s *solo, producer int64, time int64) {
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
	for i, r := range records(t, []batch.Batch{b}) {
		r.Offset = at.BaseOffset + int64(i)
		l.written[r.Offset] = r
		if producer > 0 {
			l.of[r.Offset] = l.open[producer]
		}
	}
}

// committed reports whether the record at an offset counts.
func (l *ledger) committed(offset int64) bool { return l.of[offset] == nil || *l.of[offset] }

// check holds what a consumer sees who reads what is committed against what was written.
func (l *ledger) check(t *rapid.T, s *solo, now int64) {
	raw, stable := s.visible(), s.p.LastStable()
	seen := map[int64]bool{}
	for _, r := range records(t, committed(raw, s.p, s.p.Start(), stable)) {
		want := l.written[r.Offset]
		if !bytes.Equal(r.Key, want.Key) || !bytes.Equal(r.Value, want.Value) || !l.committed(r.Offset) {
			t.Fatalf("%+v is seen, written was %+v, committed %v", r, want, l.committed(r.Offset))
		}
		seen[r.Offset] = true
	}
	latest := map[string]int64{}
	for offset, r := range l.written {
		if offset < s.p.compaction.Upto && l.committed(offset) {
			latest[string(r.Key)] = max(latest[string(r.Key)], offset)
		}
	}
	due := s.p.compaction.tombstoneHorizon(now, eager.TombstoneMS)
	for offset, r := range l.written {
		wanted := offset >= s.p.compaction.Upto || latest[string(r.Key)] == offset && (r.Value != nil || offset >= due)
		if offset >= s.p.Start() && offset < stable && l.committed(offset) && wanted && !seen[offset] {
			t.Fatalf("offset %d is committed and gone; cleaned up to %d, stable %d", offset, s.p.compaction.Upto, stable)
		}
	}
	marked(t, s, raw)
}

// marked has a coordinator read the log, who takes what belongs to a transaction for pending until
// its marker comes.
func marked(t *rapid.T, s *solo, raw []batch.Batch) {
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
			t.Fatalf("records of producer %d are kept, and no marker behind them", id)
		}
	}
}

// What a cleaning leaves of a log with transactions: of each key the last record that was
// committed, nothing that was aborted, nothing touched from an open transaction on, and markers for
// as long as there is something that they decide.
func TestCleaningKnowsTransactions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := newSolo(t, Limits{Aborted: 1 + bits.Draw(t, "aborted")/64, Keys: 1 + bits.Draw(t, "keys")/16})
		s.p.segments.targetBytes = 300
		l := &ledger{map[int64]batch.Record{}, map[int64]*bool{}, map[int64]*bool{}}
		now := int64(1000)
		for range 10 + bits.Draw(t, "steps")/6 {
			now += int64(bits.Draw(t, "pause")) * 4
			producer := 1 + int64(bits.Draw(t, "producer")/86)
			switch what := bits.Draw(t, "what"); {
			case what < 50:
				l.keyed(t, s, 0, now)
			case what < 140:
				l.keyed(t, s, producer, now)
			case what < 190:
				outcome := l.open[producer]
				commit := bits.Draw(t, "commit") < 128
				if outcome != nil {
					*outcome = commit
				}
				delete(l.open, producer)
				s.end(producer, 0, commit)
			case what < 200:
				s.trim(s.p.start + int64(bits.Draw(t, "trim"))*(s.p.next-s.p.start)/512)
			case what < 205:
				s.restart()
			default:
				c, ok := s.p.PlanCompaction(eager, now)
				if !ok {
					continue
				}
				if c.Upto > s.p.LastStable() {
					t.Fatalf("to be cleaned up to %d, behind %d a transaction is open", c.Upto, s.p.LastStable())
				}
				entries := s.sweep(c, 200)
				if bits.Draw(t, "broken off") < 40 {
					entries = entries[:len(entries)/2]
				}
				s.stageEntries(entries)
			}
			l.check(t, s, now)
		}
	})
}

// However many transactions were aborted, a cleaning has few of them in memory at a time, and finds
// all of them.
func TestManyAbortedTransactions(t *testing.T) {
	const transactions, keys = 500, 64
	s := newSolo(t, Limits{Aborted: 1, Keys: keys})
	s.p.segments.targetBytes = 1 << 20 // one stretch
	for i := range transactions {
		b := batch.Build([]batch.Record{{Key: fmt.Append(nil, i%3), Value: []byte("v")}})
		b.SetProducer(7, 0, batch.NoSequence)
		b.SetTransaction(true, false)
		s.commitBatch(b)
		s.end(7, 0, i < 3)
	}
	c, ok := s.p.PlanCompaction(eager, 1)
	if !ok || c.AbortedFrom <= c.Dirty {
		t.Fatalf("the test is wrong: %+v", c)
	}
	w := NewSweep(c, 1<<20)
	if to, fates, err := w.try(s.between, c.Dirty, c.Upto); err != nil || len(fates) > keys || to == c.Upto {
		t.Errorf("%d transactions are remembered up to offset %d: %v", len(fates), to, err)
	}
	s.stageEntries(s.sweep(c, 1<<20))
	for _, b := range s.visible() {
		if !b.Control() && b.BaseOffset() < c.Upto && b.BaseOffset() >= 6 {
			t.Fatalf("offset %d was aborted and is kept", b.BaseOffset())
		}
	}
}

// A marker goes once all of its transaction has gone before, and its time has come.
func TestMarkersGoLast(t *testing.T) {
	s := newSolo(t, Limits{})
	s.p.segments.targetBytes = 1
	keyed := func(key string) {
		b := batch.Build([]batch.Record{{Key: []byte(key), Value: []byte("v")}})
		b.SetProducer(7, 0, batch.NoSequence)
		b.SetTransaction(true, false)
		s.commitBatch(b)
	}
	clean := func(now int64, want ...int64) {
		t.Helper()
		c, ok := s.p.PlanCompaction(eager, now)
		if !ok {
			t.Fatalf("nothing to clean at %d", now)
		}
		s.stageEntries(s.sweep(c, 1<<20))
		var left []int64
		for _, b := range s.visible() {
			left = append(left, b.BaseOffset())
		}
		if len(left) != len(want) || len(left) > 0 && (left[0] != want[0] || left[len(left)-1] != want[len(want)-1]) {
			t.Fatalf("offsets %v are left, want %v", left, want)
		}
	}
	keyed("a") // 0, and its marker at 1
	s.end(7, 0, true)
	keyed("b") // 2, aborted by 3
	s.end(7, 0, false)
	clean(10_000, 0, 1, 3)
	keyed("a") // 4, which replaces the first, and its marker at 5
	s.end(7, 0, true)
	clean(12_000, 1, 4, 5) // the aborted one has gone for long enough
	s.commitBatch(batch.Build([]batch.Record{{Key: []byte("c"), Value: []byte("v")}}))
	clean(14_000, 4, 5, 6)
}
