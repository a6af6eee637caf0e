package history

import (
	"slices"
	"testing"
)

// Each kind of anomaly is found, and a history without one has none.
func TestTransactionsAreChecked(t *testing.T) {
	p, q := Partition{"out", 0}, Partition{"out", 1}
	transactions := []Transaction{
		{Producer: "a", Records: map[Partition][]string{p: {"a1", "a2"}, q: {"a3"}}, From: 0, To: 2, Outcome: EndCommitted},
		{Producer: "a", Records: map[Partition][]string{p: {"a4"}}, From: 2, To: 3, Outcome: EndAborted},
		{Producer: "a", Records: map[Partition][]string{p: {"a5"}, q: {"a6"}}, From: 2, To: 3, Outcome: EndOpen},
		{Producer: "a", From: 3, To: 4, Outcome: EndCommitted},
		{Producer: "b", Records: map[Partition][]string{q: {"b1"}}, From: 0, To: 7, Outcome: EndOpen},
	}
	final := []Seen{{Partition: p, Offset: 0, Value: "a1"}, {Partition: p, Offset: 1, Value: "a2"}, {Partition: p, Offset: 5, Value: "a5"}, {Partition: q, Offset: 0, Value: "a3"}, {Partition: q, Offset: 3, Value: "a6"}}
	offsets := map[string]int64{"a": 4, "b": 0}
	without := func(value string) []Seen {
		return slices.DeleteFunc(slices.Clone(final), func(s Seen) bool { return s.Value == value })
	}
	for _, test := range []struct {
		name    string
		final   []Seen
		seen    []Seen
		offsets map[string]int64
		want    string // "" for nothing
	}{
		{"all is well", final, []Seen{{Partition: p, Offset: 0, Value: "a1"}}, offsets, ""},
		{"a committed record is gone", without("a3"), nil, offsets, "Lost"},
		{"an open transaction is there by half", without("a6"), nil, offsets, "Torn"},
		{"an aborted record is there (G1a)", append([]Seen{{Partition: p, Offset: 3, Value: "a4"}}, final...), nil, offsets, "AbortedRead"},
		{"a reader saw what was aborted (G1a)", final, []Seen{{Partition: p, Offset: 3, Value: "a4"}}, offsets, "AbortedRead"},
		{"a record is there twice", append(slices.Clone(final), Seen{Partition: p, Offset: 9, Value: "a1"}), nil, offsets, "Duplicated"},
		{"records without their offset", final, nil, map[string]int64{"a": 4, "b": 7}, "Torn"},
		{"an offset without its records", append(slices.Clone(final), Seen{Partition: q, Offset: 9, Value: "b1"}), nil, offsets, "Torn"},
		{"in another order", []Seen{final[1], final[0], final[2], final[3], final[4]}, nil, offsets, "Reordered"},
		{"nobody's", append(slices.Clone(final), Seen{Partition: q, Offset: 9, Value: "c1"}), nil, offsets, "Invented"},
	} {
		found := CheckTransactions(transactions, test.final, test.seen, test.offsets)
		switch {
		case test.want == "" && len(found) > 0:
			t.Errorf("%s: %v", test.name, found)
		case test.want != "" && (len(found) == 0 || found[0].Kind != test.want):
			t.Errorf("%s: %v, want %s first", test.name, found, test.want)
		}
	}
}
