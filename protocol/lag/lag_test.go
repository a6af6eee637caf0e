package lag

import (
	"math"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
)

func TestPartitionLag(t *testing.T) {
	found, none := Next{Found, 4, 1000}, Next{Outcome: NoRecord}
	for name, tc := range map[string]struct {
		Partition
		offsets int64
		time    time.Duration
	}{
		"behind":             {Partition{Committed: 4, End: 10, Next: found}, 6, time.Second},
		"not searched":       {Partition{Committed: 4, End: 10}, 6, Unknown},
		"caught up":          {Partition{Committed: 10, End: 10}, 0, 0},
		"beyond the end":     {Partition{Committed: math.MaxInt64, Completed: 1, End: 10}, 0, 0},
		"below the start":    {Partition{Committed: 4, Start: 7, End: 10}, 3, Unknown},
		"all deleted":        {Partition{Committed: 4, Start: 10, End: 10}, 0, 0},
		"no commit":          {Partition{Committed: -1, Start: 2, End: 10}, Unknown, Unknown},
		"no commit, empty":   {Partition{Committed: -1, Start: 10, End: 10}, 0, 0},
		"share":              {Partition{Committed: 4, Completed: 5, End: 10, Next: found}, 1, time.Second},
		"share, deleted":     {Partition{Committed: 4, Completed: 1, Start: 8, End: 10}, 2, Unknown},
		"longest tail":       {Partition{End: MaxTailOffsets, Next: none}, 0, 0},
		"longer than a tail": {Partition{End: MaxTailOffsets + 1, Next: none}, MaxTailOffsets + 1, 0},
		"unknown start":      {Partition{Committed: 4, Start: -1, End: 10}, Unknown, Unknown},
		"unknown end":        {Partition{Committed: 4, End: -1}, Unknown, Unknown},
		"no timestamp":       {Partition{End: 1, Next: Next{Found, 0, -1}}, 1, Unknown},
		"future timestamp":   {Partition{End: 1, Next: Next{Found, 0, 3000}}, 1, 0},
	} {
		if n, d := tc.OffsetLag(), tc.TimeLag(time.UnixMilli(2000)); n != tc.offsets || d != tc.time {
			t.Errorf("%s: got %d and %v, want %d and %v", name, n, d, tc.offsets, tc.time)
		}
	}
}

func TestPartitionDeleted(t *testing.T) {
	for name, tc := range map[string]struct {
		Partition
		want int64
	}{
		"retained":               {Partition{Committed: 4, Start: 4, End: 10}, 0},
		"overtaken":              {Partition{Committed: 4, Start: 70, End: 90}, 66},
		"trailing marker":        {Partition{Committed: 9, Start: 10, End: 10}, 1},
		"no commit":              {Partition{Committed: -1, Start: 70, End: 90}, Unknown},
		"no commit, no deletion": {Partition{Committed: -1, End: 90}, 0},
		"unknown start":          {Partition{Committed: 4, Start: Unknown}, Unknown},
	} {
		if got := tc.Deleted(); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}

func TestTotal(t *testing.T) {
	overtaken, filled := Partition{Committed: 1, Start: 4, End: 10}, Partition{Committed: -1, Start: 5, End: 25}
	empty, offline := Partition{Committed: -1}, Partition{Start: Unknown, End: Unknown}
	for name, tc := range map[string]struct {
		consumed, others []Partition
		want             [3]int64 // lag, deleted and without a commit
		isKnown          bool
	}{
		"no partitions":    {},
		"partly committed": {[]Partition{overtaken, filled, empty}, nil, [3]int64{6, 3, 20}, true},
		"paused topic":     {[]Partition{overtaken}, []Partition{filled, offline}, [3]int64{6, 3, 0}, true},
		"unavailable":      {[]Partition{overtaken, offline}, nil, [3]int64{6, 3, 0}, false},
		"no commit":        {others: []Partition{filled, empty}},
		"no commit, empty": {others: []Partition{empty}, isKnown: true},
	} {
		var got Total
		for _, p := range tc.consumed {
			got.Add(p, true)
		}
		for _, p := range tc.others {
			got.Add(p, false)
		}
		if [3]int64{got.Lag, got.Deleted, got.WithoutCommit} != tc.want || got.IsKnown() != tc.isKnown {
			t.Errorf("%s: got %+v, want %v (known: %t)", name, got, tc.want, tc.isKnown)
		}
	}
}

// buildLog returns one batch per letter, whose timestamp is its offset: a plain record (r), a
// transactional record (t), an aborted record (x), a commit (C) or abort (A) marker, a compacted
// batch (-) or a malformed batch (?).
func buildLog(letters string) (log []batch.Batch, aborted []Aborted) {
	const producer = 7
	for i, letter := range letters {
		offset := int64(i)
		b := batch.Build([]batch.Record{{Timestamp: offset}})
		switch letter {
		case 't', 'x':
			b.SetProducer(producer, 0, 0)
			b.SetTransaction(true, false)
		case 'C', 'A':
			b = batch.Marker{ProducerID: producer, Commit: letter == 'C'}.Batch(offset)
		case '-':
			b = b.WithoutRecords()
		case '?':
			b.Payload()[0] = 1 // a negative record length
		}
		if letter == 'x' && (i == 0 || letters[i-1] != 'x') {
			aborted = append(aborted, Aborted{producer, offset})
		}
		b.SetBaseOffset(offset)
		log = append(log, b)
	}
	return log, aborted
}

func TestSearch(t *testing.T) {
	for _, tc := range []struct {
		log               string
		stable, end, want int64 // want is -1 if no record is pending
	}{
		{"rr", 2, 2, 0}, {"C", 1, 1, -1}, {"Cr", 2, 2, 1}, {"Cr", 2, 1, -1}, {"CtC", 3, 3, 1},
		{"xxA", 3, 3, -1}, {"xrxA", 4, 4, 1}, {"xAtCxA", 6, 6, 2}, {"xAxA", 4, 4, -1},
		{"t", 0, 1, 0}, {"xAt", 2, 3, 2}, {"--r", 3, 3, 2}, {"--", 2, 2, -1}, {"?r", 2, 2, 0},
	} {
		log, aborted := buildLog(tc.log)
		s := NewSearch(0, tc.end)
		for !s.Done() {
			if r := s.NextRead(); r.Committed {
				s.Add(Page{log[r.Offset:tc.stable], tc.stable, aborted})
			} else {
				s.Add(Page{log[r.Offset:], tc.stable, nil})
			}
		}
		want := Next{Found, tc.want, tc.want}
		if tc.want < 0 {
			want = Next{Outcome: NoRecord}
		}
		if got := s.Result(); got != want {
			t.Errorf("%+v: got %+v, want %+v", tc, got, want)
		}
	}
}

// An incomplete search must not report that the group has caught up.
func TestSearchIsBounded(t *testing.T) {
	s := NewSearch(0, 1000)
	for !s.Done() {
		b := batch.Marker{}.Batch(5)
		b.SetBaseOffset(s.NextRead().Offset)
		s.Add(Page{Batches: []batch.Batch{b}})
	}
	if got, want := s.Result(), (Next{Found, maxReads, 5}); got != want {
		t.Errorf("after the read limit: got %+v, want %+v", got, want)
	}
	s = NewSearch(0, 1000)
	s.Add(Page{})
	if !s.Done() || s.Result().Outcome != NotSearched {
		t.Errorf("after an empty read: got %+v, want a finished search without a result", s)
	}
}
