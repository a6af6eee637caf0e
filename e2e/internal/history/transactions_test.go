package history

import (
	"slices"
	"testing"
)

// Each violation kind is detected, and a valid history passes.
func TestCheckTransactions(t *testing.T) {
	p, q := Partition{"out", 0}, Partition{"out", 1}
	transactions := []Transaction{
		{
			Producer: "a",
			Records:  map[Partition][]string{p: {"a1", "a2"}, q: {"a3"}},
			From:     0,
			To:       2,
			Outcome:  TxnCommitted,
		},
		{Producer: "a", Records: map[Partition][]string{p: {"a4"}}, From: 2, To: 3, Outcome: TxnAborted},
		{Producer: "a", Records: map[Partition][]string{p: {"a5"}, q: {"a6"}}, From: 2, To: 3, Outcome: TxnUnknown},
		{Producer: "a", From: 3, To: 4, Outcome: TxnCommitted},
		{Producer: "b", Records: map[Partition][]string{q: {"b1"}}, From: 0, To: 7, Outcome: TxnUnknown},
	}
	final := []ConsumedRecord{
		{Partition: p, Offset: 0, Value: "a1"}, {Partition: p, Offset: 1, Value: "a2"},
		{Partition: p, Offset: 5, Value: "a5"}, {Partition: q, Offset: 0, Value: "a3"},
		{Partition: q, Offset: 3, Value: "a6"},
	}
	offsets := map[string]int64{"a": 4, "b": 0}
	without := func(value string) []ConsumedRecord {
		return slices.DeleteFunc(slices.Clone(final), func(s ConsumedRecord) bool { return s.Value == value })
	}
	for _, test := range []struct {
		name    string
		final   []ConsumedRecord
		seen    []ConsumedRecord
		offsets map[string]int64
		want    string // empty for a valid history
	}{
		{"valid history", final, []ConsumedRecord{{Partition: p, Offset: 0, Value: "a1"}}, offsets, ""},
		{"committed record missing", without("a3"), nil, offsets, "Lost"},
		{"transaction partially visible", without("a6"), nil, offsets, "Torn"},
		{"aborted record visible (G1a)", append([]ConsumedRecord{{Partition: p, Offset: 3, Value: "a4"}}, final...),
			nil, offsets, "AbortedRead"},
		{"aborted record consumed (G1a)", final, []ConsumedRecord{{Partition: p, Offset: 3, Value: "a4"}}, offsets,
			"AbortedRead"},
		{"duplicate record", append(slices.Clone(final), ConsumedRecord{Partition: p, Offset: 9, Value: "a1"}), nil,
			offsets, "Duplicated"},
		{"offset without records", final, nil, map[string]int64{"a": 4, "b": 7}, "Torn"},
		{"records without offset", append(slices.Clone(final), ConsumedRecord{Partition: q, Offset: 9, Value: "b1"}),
			nil, offsets, "Torn"},
		{"reordered records", []ConsumedRecord{final[1], final[0], final[2], final[3], final[4]}, nil, offsets,
			"Reordered"},
		{"unsent record", append(slices.Clone(final), ConsumedRecord{Partition: q, Offset: 9, Value: "c1"}), nil,
			offsets, "Invented"},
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
