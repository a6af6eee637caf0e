package history

import (
	"slices"
	"testing"
)

// One of each anomaly is found, and not where Kafka allows it.
func TestAnomaliesAreFound(t *testing.T) {
	p, q := Partition{"out", 0}, Partition{"out", 1}
	// a transaction with a record in p and one in q
	wrote := func(producer, name string, reads ...string) Transaction {
		return Transaction{Producer: producer, Records: map[Partition][]string{p: {name + "p"}, q: {name + "q"}}, Reads: reads, Outcome: EndCommitted}
	}
	log := func(inP, inQ []string) (all []Seen) {
		for i, v := range inP {
			all = append(all, Seen{Partition: p, Offset: int64(i), Value: v})
		}
		for i, v := range inQ {
			all = append(all, Seen{Partition: q, Offset: int64(i), Value: v})
		}
		return all
	}
	inOrder := log([]string{"1p", "2p", "3p"}, []string{"1q", "2q", "3q"})
	aborted := Transaction{Producer: "b", Records: map[Partition][]string{p: {"2p"}}, Outcome: EndAborted}
	long := Transaction{Producer: "b", Records: map[Partition][]string{p: {"2p", "2p'"}}, Outcome: EndCommitted}
	reader := Transaction{Producer: "c", Records: map[Partition][]string{p: {"3p"}}, Reads: []string{"2p"}, Outcome: EndOpen}
	for _, test := range []struct {
		name    string
		all     []Transaction
		final   []Seen
		strict  []string // what is found
		promise []string // what of it Kafka rules out
	}{
		{"one after the other", []Transaction{wrote("a", "1"), wrote("b", "2", "1p", "1q"), wrote("c", "3", "2p", "1q", "2q", "1p")}, inOrder, nil, nil},
		{"G0 of two producers", []Transaction{wrote("a", "1"), wrote("b", "2")}, log([]string{"1p", "2p"}, []string{"2q", "1q"}), []string{"G0"}, nil},
		{"G0 of one producer", []Transaction{wrote("a", "1"), wrote("a", "2")}, log([]string{"1p", "2p"}, []string{"2q", "1q"}), []string{"G0"}, []string{"G0"}},
		{"G0 of three", []Transaction{wrote("a", "1"), wrote("a", "2"), wrote("a", "3")}, log([]string{"1p", "2p", "3p"}, []string{"3q", "1q"}), []string{"G0"}, []string{"G0"}},
		{"G1a", []Transaction{aborted, reader}, log([]string{"3p"}, nil), []string{"G1a"}, []string{"G1a"}},
		{"G1a by one that was aborted", []Transaction{aborted, reader}, nil, []string{"G1a"}, []string{"G1a"}},
		{"G1b", []Transaction{long, reader}, log([]string{"2p", "2p'"}, []string{"3p"}), []string{"G1b"}, nil},
		{"G1c: each read the other", []Transaction{wrote("a", "1", "2p", "2q"), wrote("b", "2", "1p", "1q")}, log([]string{"1p", "2p"}, []string{"1q", "2q"}), []string{"G1c"}, []string{"G1c"}},
		{"G1c: it read its own", []Transaction{wrote("a", "1", "1p")}, log([]string{"1p"}, []string{"1q"}), []string{"G1c"}, []string{"G1c"}},
		{"G1c: it read who wrote behind it", []Transaction{wrote("a", "1", "2p", "2q"), wrote("b", "2")}, log([]string{"1p", "2p"}, []string{"1q", "2q"}), []string{"G1c"}, nil},
		{"read by one that was aborted", []Transaction{wrote("a", "1", "2p", "2q"), {Producer: "b", Reads: []string{"1p", "1q"}, Outcome: EndAborted}, wrote("b", "2")},
			log([]string{"2p", "1p"}, []string{"2q", "1q"}), nil, nil},
	} {
		for strict, want := range map[bool][]string{true: test.strict, false: test.promise} {
			found := Anomalies(test.all, test.final, strict)
			if got := kinds(found); !slices.Equal(got, want) {
				t.Errorf("%s, strict %t: %v, want %v\n%v", test.name, strict, got, want, found)
			}
		}
	}
}
