package replica

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
)

// Slow disks delay an election, and do not keep it from ending, whichever they are: each vote gets
// more time than the one before.
func TestAnElectionWaitsForSlowDisks(t *testing.T) {
	for _, c := range []struct {
		most  int
		takes []int // ticks that a write takes, on each node that is left
	}{
		{100, []int{0, 10}}, {300, []int{0, 26}}, {300, []int{26, 0}}, {300, []int{13, 13}}, {600, []int{26, 26}}, {1200, []int{0, 100}},
		{600, []int{0, 0, 26, 26}}, {600, []int{26, 0, 26, 0}}, {600, []int{13, 26, 26, 26}},
	} {
		t.Run(fmt.Sprint(c.takes), func(t *testing.T) {
			w := newRaftGroup(t, len(c.takes)+1)
			w.settle()
			w.deaf = w.leader().id
			var left slowNodes
			for _, n := range w.nodes {
				if n.id != w.deaf {
					left = append(left, slow(n, c.takes[len(left)]))
					n.ref.Send(&NodeDown{Node: w.deaf})
				}
			}
			round := 0
			for ; w.leader() == nil; round++ {
				if round > c.most {
					t.Fatalf("there is no leader after %d ticks", c.most)
				}
				left.pass(round)
			}
			t.Logf("there is a leader after %d ticks", round)
		})
	}
}

// A leadership is handed over at once, however long writes take, and whether there are any besides.
// Who gave up too soon, or stood itself, would leave the shard without a leader for long.
func TestAHandoverWaitsForSlowDisks(t *testing.T) {
	for _, take := range []int{0, 1, 3, 5, 10, 20} {
		for _, busy := range []bool{false, true} {
			t.Run(fmt.Sprint(take, busy), func(t *testing.T) {
				w := newTrio(t)
				w.settle()
				old, all, round := w.leader(), slowNodes{}, 0
				term := old.actor.status.Term
				for _, n := range w.nodes {
					all = append(all, slow(n, take))
				}
				pass := func() {
					if busy {
						old.ref.Append(&AppendRequest{Batches: batch.Build([]batch.Record{{Value: []byte("a")}}), Epoch: -1, Done: func(AppendResult) {}})
					}
					all.pass(round)
					round++
				}
				for round < 3*take {
					pass()
				}
				old.ref.Send(&TransferLeadership{})
				for old.actor.status.Role == raft.Leader || w.leader() == nil {
					if pass(); round > 8*take+5 {
						t.Fatalf("it is not handed over in %d ticks", 5*take+5)
					}
				}
				if now := w.leader().actor.status.Term; now != term+1 {
					t.Errorf("it takes %d elections", now-term)
				}
			})
		}
	}
}

// slowNodes are nodes with slow disks.
type slowNodes []*slowNode

// pass has a tick pass on all of them.
func (s slowNodes) pass(round int) {
	s[0].trio.run()
	for _, n := range s {
		n.pass(round)
	}
	for _, n := range s {
		n.ref.Send(&Tick{1})
	}
	s[0].trio.run()
}

// slowNode is one whose writes take as many rounds.
type slowNode struct {
	*trioNode
	take  int
	given []int // in which round each was given that is not done
}

func slow(n *trioNode, take int) *slowNode {
	n.slow = true
	return &slowNode{trioNode: n, take: take}
}

// pass ends the writes whose time has come.
func (s *slowNode) pass(round int) {
	for {
		for len(s.given) < len(s.done) {
			s.given = append(s.given, round)
		}
		if len(s.given) == 0 || s.given[0]+s.take > round {
			return
		}
		done := s.done[0]
		s.done, s.given = s.done[1:], s.given[1:]
		done()
		s.trio.run()
	}
}
