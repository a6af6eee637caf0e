package history

import (
	"slices"
	"testing"
	"time"
)

var p0, p1 = Partition{"t", 0}, Partition{"t", 1}

// acked returns an acknowledged Send from an idempotent producer.
func acked(producer, value string, offset int64) Send {
	return Send{Producer: producer, Idempotent: true, Partition: p0, Value: value, Outcome: Acked, Offset: offset}
}

// at converts Unix milliseconds to a time.
func at(ms int) time.Time { return time.UnixMilli(int64(ms)) }

// toNode2 sets the send's target to node 2.
func toNode2(s Send) Send { s.Node = 2; return s }

func kinds(vs []Violation) (k []string) {
	for _, v := range vs {
		k = append(k, v.Kind)
	}
	return k
}

func TestCheckDetectsViolations(t *testing.T) {
	unknown := Send{Producer: "a", Idempotent: true, Partition: p0, Value: "u"}
	rejected := Send{Producer: "a", Idempotent: true, Partition: p0, Value: "r", Outcome: Rejected}
	plain := Send{Producer: "b", Partition: p0, Value: "x", Outcome: Acked, Offset: 0}
	good := []Send{acked("a", "1", 0), acked("a", "2", 1)}
	log := []ConsumedRecord{{p0, 0, "1", 0}, {p0, 1, "2", 0}}
	group := GroupPartition{"g", p0}
	for _, test := range []struct {
		name  string
		h     History
		final []ConsumedRecord
		want  []string
	}{
		{"valid history", History{Sends: good, Consumed: log}, log, nil},
		{"offset gap is allowed", History{Sends: []Send{acked("a", "1", 0), acked("a", "2", 7)}},
			[]ConsumedRecord{{p0, 0, "1", 0}, {p0, 7, "2", 0}}, nil},
		{"final log in any order", History{Sends: good}, []ConsumedRecord{log[1], log[0]}, nil},
		{"unknown outcome, present", History{Sends: append(good, unknown)},
			append(log, ConsumedRecord{p0, 2, "u", 0}), nil},
		{"unknown outcome, absent", History{Sends: append(good, unknown)}, log, nil},
		{"acknowledged record missing", History{Sends: good}, log[:1], []string{"Lost"}},
		{"acknowledged, elsewhere", History{Sends: good}, []ConsumedRecord{{p0, 0, "1", 0}, {p0, 2, "2", 0}},
			[]string{"Lost"}},
		{"acknowledged, other value", History{Sends: append(good[:1:1], unknown, acked("a", "2", 1))},
			[]ConsumedRecord{{p0, 0, "1", 0}, {p0, 1, "u", 0}}, []string{"Lost"}},
		{"consumed record missing", History{Sends: good, Consumed: append(log, ConsumedRecord{p0, 2, "z", 0})}, log,
			[]string{"Lost"}},
		{"seen, other value", History{Sends: good, Consumed: []ConsumedRecord{{p0, 1, "z", 0}}}, log,
			[]string{"Reused"}},
		{"offset acknowledged twice", History{Sends: append(good, acked("c", "3", 1))}, log,
			[]string{"Reused", "Lost"}},
		{"offset read twice", History{Sends: good}, append(log, ConsumedRecord{p0, 1, "2", 0}),
			[]string{"Reused", "Duplicated"}},
		{"duplicate record in the log", History{Sends: good}, append(log, ConsumedRecord{p0, 2, "1", 0}),
			[]string{"Duplicated", "Reordered"}},
		{"non-idempotent duplicate", History{Sends: []Send{plain}}, []ConsumedRecord{{p0, 0, "x", 0}, {p0, 1, "x", 0}},
			nil},
		{"wrong order", History{Sends: []Send{acked("a", "1", 1), acked("a", "2", 0)}},
			[]ConsumedRecord{{p0, 0, "2", 0}, {p0, 1, "1", 0}}, []string{"Reordered"}},
		{"order is not enforced across producers", History{Sends: []Send{acked("a", "1", 1), acked("b", "2", 0)}},
			[]ConsumedRecord{{p0, 0, "2", 0}, {p0, 1, "1", 0}}, nil},
		{"rejected record present", History{Sends: append(good, rejected)}, append(log, ConsumedRecord{p0, 2, "r", 0}),
			[]string{"Invented"}},
		{"unsent record present", History{Sends: good}, append(log, ConsumedRecord{p0, 2, "?", 0}),
			[]string{"Invented"}},
		{"sent elsewhere", History{Sends: append(good, Send{Partition: p1, Value: "o"})},
			append(log, ConsumedRecord{p0, 2, "o", 0}), []string{"Invented"}},
		{"watermark regresses", History{
			Watermarks: map[Partition][]OffsetObservation{p0: {{5, 0, at(0), at(1)}, {4, 0, at(2), at(3)}}},
		}, nil, []string{"HighWatermark"}},
		{"watermark regresses within an epoch", History{
			Watermarks: map[Partition][]OffsetObservation{p0: {{5, 3, at(0), at(1)}, {4, 3, at(2), at(3)}}},
		}, nil, []string{"HighWatermark"}},
		{"watermark regresses in a later epoch", History{
			Watermarks: map[Partition][]OffsetObservation{p0: {{5, 3, at(0), at(1)}, {4, 4, at(2), at(3)}}},
		}, nil, []string{"HighWatermark"}},
		{"stale read from former leader", History{
			Watermarks: map[Partition][]OffsetObservation{p0: {{5, 3, at(0), at(1)}, {4, 2, at(2), at(3)}}},
		}, nil, nil},
		{"acknowledged by a minority", History{
			Sends: []Send{send("1", 10, 20, 0)}, QuorumLosses: []QuorumLoss{{0, at(0), at(100)}},
		}, log[:1], []string{"Minority"}},
		{"acknowledged by the isolated node", History{
			Sends:        []Send{toNode2(send("1", 10, 20, 0))},
			QuorumLosses: []QuorumLoss{{2, at(0), at(100)}},
		}, log[:1], []string{"Minority"}},
		{"acknowledged by another node", History{
			Sends:        []Send{toNode2(send("1", 10, 20, 0))},
			QuorumLosses: []QuorumLoss{{1, at(0), at(100)}},
		}, log[:1], nil},
		{"sent before the majority was lost", History{
			Sends:        []Send{send("1", 10, 20, 0)},
			QuorumLosses: []QuorumLoss{{0, at(15), at(100)}},
		}, log[:1], nil},
		{"acknowledged after the majority was back", History{
			Sends: []Send{send("1", 10, 20, 0)}, QuorumLosses: []QuorumLoss{{0, at(5), at(15)}},
		}, log[:1], nil},
		{"concurrent watermark reads", History{
			Watermarks: map[Partition][]OffsetObservation{p0: {{5, 0, at(0), at(9)}, {4, 0, at(2), at(3)}}},
		}, nil, nil},
		{"committed offset lost", History{
			Commits: map[GroupPartition][]OffsetObservation{group: {{5, 0, at(0), at(1)}}},
			Reads:   map[GroupPartition][]OffsetObservation{group: {{-1, 0, at(2), at(3)}}}}, nil,
			[]string{"Committed"}},
		{"committed offset regresses", History{
			Reads: map[GroupPartition][]OffsetObservation{group: {{5, 0, at(0), at(1)}, {4, 0, at(2), at(3)}}},
		}, nil, []string{"Committed"}},
		{"commit in flight", History{
			Commits: map[GroupPartition][]OffsetObservation{group: {{5, 0, at(0), at(4)}}},
			Reads:   map[GroupPartition][]OffsetObservation{group: {{-1, 0, at(2), at(3)}, {5, 0, at(5), at(6)}}}}, nil,
			nil},
	} {
		t.Run(test.name, func(t *testing.T) {
			found := Check(test.h, test.final)
			if got := kinds(found); !slices.Equal(got, test.want) {
				t.Errorf("got %v, want %v\n%v", got, test.want, found)
			}
		})
	}
}

func TestRecorderHistory(t *testing.T) {
	r := NewRecorder()
	first := r.Invoke("a", true, p0, "1")
	second := r.Invoke("a", true, p0, "2")
	r.Return(second, Rejected, 0)
	before := r.History()
	r.Return(first, Acked, 3)
	r.RecordConsumed(p0, 3, "1")
	h := r.History()
	if before.Acked() != 0 || h.Acked() != 1 {
		t.Errorf("%d then %d acked, want 0 then 1", before.Acked(), h.Acked())
	}
	if s := h.Sends[first]; s.Offset != 3 || s.Outcome != Acked || s.Returned.Before(s.Invoked) {
		t.Errorf("%+v", s)
	}
	if got := kinds(Check(h, []ConsumedRecord{{p0, 3, "1", 0}, {p0, 4, "2", 0}})); !slices.Equal(got,
		[]string{"Invented"}) {
		t.Errorf("got %v, want [Invented] for the rejected record", got)
	}
}

func TestLongestAckGap(t *testing.T) {
	sends := []Send{
		{Outcome: Acked, Invoked: at(0), Returned: at(10)},
		{Outcome: Acked, Invoked: at(500), Returned: at(510)}, // nothing was outstanding before: no gap
		{Outcome: Acked, Invoked: at(520), Returned: at(900)},
		{Outcome: Acked, Invoked: at(530), Returned: at(910)},
	}
	if got, from := (History{Sends: sends}).LongestAckGap(); got != 380*time.Millisecond || !from.Equal(at(520)) {
		t.Errorf("gap of %s from %s, want 380ms from 520", got, from)
	}
}
