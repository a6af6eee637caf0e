package history

import (
	"slices"
	"testing"
)

// Each anomaly is detected in strict mode, and otherwise only if Kafka forbids it.
func TestAnomalies(t *testing.T) {
	p, q := Partition{"out", 0}, Partition{"out", 1}
	// a transaction with a record in p and one in q
	newTxn := func(producer, name string, reads ...string) Transaction {
		return Transaction{
			Producer: producer,
			Records:  map[Partition][]string{p: {name + "p"}, q: {name + "q"}},
			Reads:    reads,
			Outcome:  TxnCommitted,
		}
	}
	log := func(inP, inQ []string) (all []ConsumedRecord) {
		for i, v := range inP {
			all = append(all, ConsumedRecord{Partition: p, Offset: int64(i), Value: v})
		}
		for i, v := range inQ {
			all = append(all, ConsumedRecord{Partition: q, Offset: int64(i), Value: v})
		}
		return all
	}
	inOrder := log([]string{"1p", "2p", "3p"}, []string{"1q", "2q", "3q"})
	aborted := Transaction{Producer: "b", Records: map[Partition][]string{p: {"2p"}}, Outcome: TxnAborted}
	long := Transaction{Producer: "b", Records: map[Partition][]string{p: {"2p", "2p'"}}, Outcome: TxnCommitted}
	reader := Transaction{
		Producer: "c",
		Records:  map[Partition][]string{p: {"3p"}},
		Reads:    []string{"2p"},
		Outcome:  TxnUnknown,
	}
	for _, test := range []struct {
		name      string
		all       []Transaction
		final     []ConsumedRecord
		strict    []string // expected in strict mode
		nonStrict []string // expected under Kafka's guarantees
	}{
		{"serial execution", []Transaction{
			newTxn("a", "1"), newTxn("b", "2", "1p", "1q"), newTxn("c", "3", "2p", "1q", "2q", "1p"),
		}, inOrder, nil, nil},
		{"G0 write cycle between two producers", []Transaction{newTxn("a", "1"), newTxn("b", "2")},
			log([]string{"1p", "2p"}, []string{"2q", "1q"}), []string{"G0"}, nil},
		{"G0 write cycle within one producer", []Transaction{newTxn("a", "1"), newTxn("a", "2")},
			log([]string{"1p", "2p"}, []string{"2q", "1q"}), []string{"G0"}, []string{"G0"}},
		{"G0 write cycle among three transactions", []Transaction{newTxn("a", "1"), newTxn("a", "2"), newTxn("a", "3")},
			log([]string{"1p", "2p", "3p"}, []string{"3q", "1q"}), []string{"G0"}, []string{"G0"}},
		{"G1a", []Transaction{aborted, reader}, log([]string{"3p"}, nil), []string{"G1a"}, []string{"G1a"}},
		{"G1a with aborted reader", []Transaction{aborted, reader}, nil, []string{"G1a"}, []string{"G1a"}},
		{"G1b", []Transaction{long, reader}, log([]string{"2p", "2p'"}, []string{"3p"}), []string{"G1b"}, nil},
		{"G1c: transactions read each other's writes", []Transaction{newTxn("a", "1", "2p", "2q"), newTxn("b", "2", "1p", "1q")},
			log([]string{"1p", "2p"}, []string{"1q", "2q"}), []string{"G1c"}, []string{"G1c"}},
		{"G1c: self read", []Transaction{newTxn("a", "1", "1p")}, log([]string{"1p"}, []string{"1q"}), []string{"G1c"},
			[]string{"G1c"}},
		{"G1c: read from later writer", []Transaction{newTxn("a", "1", "2p", "2q"), newTxn("b", "2")},
			log([]string{"1p", "2p"}, []string{"1q", "2q"}), []string{"G1c"}, nil},
		{"aborted reader adds no dependency", []Transaction{
			newTxn("a", "1", "2p", "2q"), {Producer: "b", Reads: []string{"1p", "1q"}, Outcome: TxnAborted},
			newTxn("b", "2"),
		},
			log([]string{"2p", "1p"}, []string{"2q", "1q"}), nil, nil},
	} {
		for strict, want := range map[bool][]string{true: test.strict, false: test.nonStrict} {
			found := Anomalies(test.all, test.final, strict)
			if got := kinds(found); !slices.Equal(got, want) {
				t.Errorf("%s, strict %t: got %v, want %v\n%v", test.name, strict, got, want, found)
			}
		}
	}
}
