package partition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// scriptedEntry returns an entry with one batch: a plain record (r), a transactional record (t), a
// commit marker (C) or an abort marker (A).
func scriptedEntry(h Header, offset int64, kind byte) []byte {
	b := batch.Build([]batch.Record{{Key: []byte("k")}})
	switch kind {
	case 't':
		b.SetProducer(7, 0, int32(offset))
		b.SetTransaction(true, false)
	case 'C', 'A':
		b = batch.Marker{ProducerID: 7, Commit: kind == 'C'}.Batch(0)
	}

	b.SetBaseOffset(offset)
	data := append(make([]byte, HeaderBytes), b...)
	h.Batches = 1
	h.encodeTo(data)
	return data
}

// scriptedLog returns one entry per letter, after an empty entry.
func scriptedLog(script string) [][]byte {
	entries := [][]byte{nil}
	for offset := range int64(len(script)) {
		entries = append(entries, scriptedEntry(Header{Kind: KindRecords, BaseOffset: offset}, offset, script[offset]))
	}
	return entries
}

// salvageWithout salvages a log whose first index is 1. It returns the offsets that a
// read_committed consumer of the result receives, and checks that an export has the same.
func salvageWithout(t *testing.T, entries [][]byte, checkpoint uint64, lost ...uint64) (*Salvage, []int64) {
	t.Helper()
	check := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("checkpoint %d, lost entries %v: %v", checkpoint, lost, err)
		}
	}

	p := New(Limits{})
	for i := range checkpoint {
		check(nil, p.Append(i+1, 1, entries[i]))
		check(p.Apply(i+1, 1, nil))
	}

	last := uint64(len(entries))
	s, err := PlanSalvage(DamagedLog{
		Snapshot: p.Snapshot(), Applied: checkpoint, Last: last,
		Scan: func(from uint64, f func(index, term uint64, data []byte) error) (err error) {
			for i := max(from, 2); i <= last && err == nil; i++ {
				if !slices.Contains(lost, i) {
					err = f(i, 1, entries[i-1])
				}
			}
			return err
		},
	})
	check(nil, err)

	var batches []batch.Batch
	snapshot, err := s.Rewrite(100, 2, func(data []byte) error {
		h, _, _ := ParseHeader(data)
		_, err := h.forEachBatch(data, func(b batch.Batch) { batches = append(batches, b) })
		return err
	})
	check(nil, err)
	check(nil, p.Restore(snapshot))
	if p.LastStable() != s.End {
		t.Fatalf("checkpoint %d, lost entries %v: last stable offset %d, want %d",
			checkpoint, lost, p.LastStable(), s.End)
	}

	var visible []int64
	for _, b := range batches {
		if b.Count() > 0 && !b.Control() && !newAbortedIndex(p.Aborted()).contains(b) {
			visible = append(visible, b.BaseOffset())
		}
	}

	var exported []int64
	check(nil, s.Export(true, func(b batch.Batch) error {
		exported = append(exported, b.BaseOffset())
		return nil
	}))
	if !slices.Equal(exported, visible) {
		t.Fatalf("checkpoint %d, lost entries %v: exported offsets %v, want %v", checkpoint, lost, exported, visible)
	}
	return s, visible
}

func TestSalvageHidesAbortedAndAccountsForCommittedRecords(t *testing.T) {
	const script = "rtrtAttCtAtCrtA"
	entries := scriptedLog(script)
	last := uint64(len(entries))

	// Try every checkpoint with every pair of lost entries.
	for n := range (last + 1) * last * last {
		checkpoint := n / last / last
		lost := []uint64{1 + n%last, 1 + n/last%last}
		s, visible := salvageWithout(t, entries, checkpoint, lost...)

		for offset := range int64(len(script)) {
			contains := func(r OffsetRange) bool { return r.From <= offset && offset < r.To }
			reported := slices.ContainsFunc(s.Lost, contains) || s.EndUnknown && offset >= s.End
			withheld := script[offset] == 't' &&
				slices.ContainsFunc(s.Withheld, func(f TxnFragment) bool { return contains(f.OffsetRange) })
			committed := script[offset] == 'r' ||
				script[offset] == 't' && strings.TrimLeft(script[offset:], "rt")[0] == 'C'

			where := func() string {
				return fmt.Sprintf("checkpoint %d, lost entries %v, offset %d", checkpoint, lost, offset)
			}
			if want := slices.Contains(lost, uint64(offset+2)); reported != want {
				t.Fatalf("%s: reported as lost = %t, want %t: %+v", where(), reported, want, s.SalvageLoss)
			}
			if withheld && checkpoint == last {
				t.Fatalf("%s: withheld although the checkpoint has its outcome: %+v", where(), s.SalvageLoss)
			}
			wantVisible := committed && !reported && !withheld
			if got := slices.Contains(visible, offset); got != wantVisible {
				t.Fatalf("%s: visible = %t, want %t: %+v", where(), got, wantVisible, s.SalvageLoss)
			}
		}
	}
}

func TestSalvagePreservesOrReportsDeletions(t *testing.T) {
	trim := make([]byte, HeaderBytes)
	Header{Kind: KindTrim, BaseOffset: 2}.encodeTo(trim)
	entries := append(scriptedLog("rrrrrr"),
		scriptedEntry(Header{Kind: KindRetained, First: true}, 1, 'r'), // entry 8
		scriptedEntry(Header{Kind: KindRetained, BaseOffset: 2}, 3, 'r'),
		compactionEnd{upto: 5, index: 6, entries: 2}.encode(),
		trim)

	for _, c := range []struct {
		name             string
		checkpoint, lost uint64
		want             string // visible offsets, lost ranges and StartUnknown
	}{
		{name: "compacted record", checkpoint: 11, lost: 4, want: "[3 5] [] false"},
		{name: "retained record", checkpoint: 11, lost: 9, want: "[5] [{2 5}] false"},
		{name: "retained record whose original exists", checkpoint: 7, lost: 9, want: "[2 3 4 5] [] true"},
		{name: "trim before the checkpoint", checkpoint: 11, lost: 11, want: "[3 5] [] false"},
		{name: "trim after the checkpoint", checkpoint: 10, lost: 11, want: "[1 3 5] [] true"},
		{name: "checkpoint", checkpoint: 0, lost: 0, want: "[3 5] [] true"},
		{name: "checkpoint and retained record", checkpoint: 0, lost: 9, want: "[5] [{2 5}] true"},
	} {
		s, visible := salvageWithout(t, entries, c.checkpoint, c.lost)

		if got := fmt.Sprint(visible, s.Lost, s.StartUnknown); got != c.want {
			t.Errorf("lost %s: got %s, want %s", c.name, got, c.want)
		}
	}
}
