package history

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// send returns a Send with the given times in milliseconds. A negative offset means an unknown
// outcome.
func send(value string, from, to int, offset int64) Send {
	s := Send{Partition: p0, Value: value, Invoked: at(from)}
	if offset >= 0 {
		s.Outcome, s.Offset, s.Returned = Acked, offset, at(to)
	}
	return s
}

// finalLog builds a log from values and their leader epochs.
func finalLog(epochs []int32, values ...string) (final []ConsumedRecord) {
	for i, v := range values {
		final = append(final, ConsumedRecord{p0, int64(i), v, epochs[i]})
	}
	return final
}

func TestLinearizable(t *testing.T) {
	type observations = []OffsetObservation
	for _, test := range []struct {
		name  string
		sends []Send
		reads observations
		final []ConsumedRecord
		want  bool
	}{
		{"in order", []Send{send("a", 0, 1, 0), send("b", 2, 3, 1)}, observations{{2, 1, at(4), at(5)}},
			finalLog([]int32{1, 1}, "a", "b"), true},
		{"empty history", nil, nil, nil, true},
		{"concurrent appends", []Send{send("a", 0, 9, 1), send("b", 0, 9, 0)}, observations{{1, 1, at(3), at(4)}},
			finalLog([]int32{1, 1}, "b", "a"), true},
		{"read concurrent with append", []Send{send("a", 0, 9, 0)}, observations{{1, 1, at(1), at(2)}},
			finalLog([]int32{1}, "a"), true},
		{"send with unknown outcome is appended late", []Send{send("a", 0, 0, -1), send("b", 2, 3, 0), send("c", 4, 5, 2)},
			observations{{3, 1, at(6), at(7)}},
			finalLog([]int32{1, 1, 1}, "b", "a", "c"), true},
		{"send with unknown outcome is never appended", []Send{send("a", 0, 0, -1), send("b", 2, 3, 0)},
			observations{{1, 1, at(4), at(5)}}, finalLog([]int32{1}, "b"), true},
		{"stale read from former leader", []Send{send("a", 0, 1, 0), send("b", 2, 3, 1)},
			observations{{1, 1, at(4), at(5)}}, finalLog([]int32{1, 2}, "a", "b"), true},
		{"stale read from former leader after read from successor", []Send{send("a", 0, 1, 0), send("b", 2, 0, -1)},
			observations{{2, 2, at(4), at(5)}, {1, 1, at(6), at(7)}}, finalLog([]int32{1, 1}, "a", "b"), true},

		// The remaining histories are invalid.
		{"read misses acknowledged append", []Send{send("a", 0, 1, 0)}, observations{{0, 1, at(2), at(3)}},
			finalLog([]int32{1}, "a"), false},
		{"new leader misses acknowledged append", []Send{send("a", 0, 1, 0)}, observations{{0, 2, at(2), at(3)}},
			finalLog([]int32{1}, "a"), false},
		{"acknowledged record is lost", []Send{send("a", 0, 1, 0), send("b", 2, 3, 0)}, nil,
			finalLog([]int32{1}, "b"), false},
		{"duplicate offset", []Send{send("a", 0, 1, 0), send("b", 2, 3, 0)}, nil, finalLog([]int32{1}, "a"), false},
		{"gap in offsets", []Send{send("a", 0, 1, 0), send("b", 2, 3, 2)}, nil,
			finalLog([]int32{1}, "a"), false},
		{"log order contradicts send order", []Send{send("a", 0, 1, 1), send("b", 2, 3, 0)}, nil,
			finalLog([]int32{1, 1}, "b", "a"), false},
		{"read includes future append", []Send{send("a", 0, 1, 0), send("b", 4, 5, 1)},
			observations{{2, 1, at(2), at(3)}}, finalLog([]int32{1, 1}, "a", "b"), false},
		{"high watermark regresses", []Send{send("a", 0, 0, -1)},
			observations{{1, 1, at(1), at(2)}, {0, 1, at(3), at(4)}}, finalLog([]int32{1}, "a"), false},
		{"former leader reads past log end", []Send{send("a", 0, 1, 0), send("b", 2, 3, 1)},
			observations{{3, 1, at(4), at(5)}}, finalLog([]int32{1, 2}, "a", "b"), false},
		{"a former leader appends", []Send{send("a", 0, 1, 0), send("b", 2, 3, 1)}, nil,
			finalLog([]int32{2, 1}, "a", "b"), false},
		{"a former leader appends after its successor was seen", []Send{send("a", 4, 5, 0)},
			observations{{0, 2, at(0), at(1)}}, finalLog([]int32{1}, "a"), false},
	} {
		h := History{Sends: test.sends, Watermarks: map[Partition][]OffsetObservation{p0: test.reads}}
		if err := Linearizable(h, test.final, p0, polltest.HangTimeout); (err == nil) != test.want {
			t.Errorf("%s: %v, want linearizable %t", test.name, err, test.want)
		}
	}
}

// A history the size of a chaos run, with concurrent sends and unknown outcomes, is checked within
// the timeout, and a single stale read is detected.
func TestLinearizableLargeHistory(t *testing.T) {
	longtest.Require(t)
	var h History
	var final []ConsumedRecord
	const n = 4_000
	for i := range n {
		value := fmt.Sprint(i)
		s := send(value, 2*i, 2*i+20, int64(i))
		if i%10 == 9 {
			s = send(value, 2*i, 0, -1)
		}
		h.Sends = append(h.Sends, s)
		final = append(final, ConsumedRecord{p0, int64(i), value, int32(i / 100)})
	}
	var reads []OffsetObservation
	for i := 50; i < n; i += 2 {
		reads = append(reads, OffsetObservation{int64(i), int32((i - 1) / 100), at(2*i - 3), at(2*i + 18)})
	}
	h.Watermarks = map[Partition][]OffsetObservation{p0: reads}
	if err := Linearizable(h, final, p0, polltest.HangTimeout); err != nil {
		t.Fatal(err)
	}
	stale := len(reads) / 2
	reads[stale].Offset -= 30
	if err := Linearizable(h, final, p0, polltest.HangTimeout); err == nil {
		t.Fatal("read that is stale by 30 records was not detected")
	} else {
		t.Log(err)
	}
}
