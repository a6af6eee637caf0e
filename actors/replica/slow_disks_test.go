package replica

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft"
)

// Election backoff guarantees a leader for any combination of slow disks.
func TestElectionWithSlowDisks(t *testing.T) {
	for _, c := range []struct {
		maxTicks   int
		writeTicks []int // write latency of each surviving node
	}{
		{writeTicks: []int{0, 10}, maxTicks: 100},
		{writeTicks: []int{0, 26}, maxTicks: 300},
		{writeTicks: []int{26, 0}, maxTicks: 300},
		{writeTicks: []int{13, 13}, maxTicks: 300},
		{writeTicks: []int{26, 26}, maxTicks: 600},
		{writeTicks: []int{0, 100}, maxTicks: 1200},
		{writeTicks: []int{0, 0, 26, 26}, maxTicks: 600},
		{writeTicks: []int{26, 0, 26, 0}, maxTicks: 600},
		{writeTicks: []int{13, 26, 26, 26}, maxTicks: 600},
	} {
		t.Run(fmt.Sprint(c.writeTicks), func(t *testing.T) {
			w := newRaftGroup(t, len(c.writeTicks)+1)
			w.runUntilIdle()

			w.isolated = w.leader().id
			var survivors slowNodes
			for _, n := range w.nodes {
				if n.id != w.isolated {
					survivors = append(survivors, newSlowNode(n, c.writeTicks[len(survivors)]))
					n.ref.Send(&NodeDown{Node: w.isolated})
				}
			}

			round := 0
			for ; w.leader() == nil; round++ {
				if round > c.maxTicks {
					t.Fatalf("no leader after %d ticks", c.maxTicks)
				}
				survivors.tickAll(round)
			}
			t.Logf("leader elected after %d ticks", round)
		})
	}
}

// A transfer needs exactly one election regardless of disk latency and load. Aborting early or
// campaigning concurrently would prolong the outage.
func TestLeadershipTransferWithSlowDisks(t *testing.T) {
	for _, writeTicks := range []int{0, 1, 3, 5, 10, 20} {
		for _, busy := range []bool{false, true} {
			t.Run(fmt.Sprint(writeTicks, busy), func(t *testing.T) {
				w := newThreeReplicaGroup(t)
				w.runUntilIdle()
				old := w.leader()
				term := old.actor.status.Term

				var all slowNodes
				for _, n := range w.nodes {
					all = append(all, newSlowNode(n, writeTicks))
				}
				round := 0
				pass := func() {
					if busy {
						old.ref.Append(&AppendRequest{
							Batches: batch.Build([]batch.Record{{Value: []byte("a")}}),
							Epoch:   -1,
							Done:    func(AppendResult) {},
						})
					}
					all.tickAll(round)
					round++
				}

				// Build up a backlog of writes if the leader is busy.
				for round < 3*writeTicks {
					pass()
				}

				old.ref.Send(&TransferLeadership{})
				for old.actor.status.Role == raft.Leader || w.leader() == nil {
					pass()
					if round > 8*writeTicks+5 {
						t.Fatalf("transfer did not finish in %d ticks", 5*writeTicks+5)
					}
				}

				if now := w.leader().actor.status.Term; now != term+1 {
					t.Errorf("got %d elections, want 1", now-term)
				}
			})
		}
	}
}

// slowNodes are nodes with slow disks.
type slowNodes []*slowNode

// tickAll advances all nodes by one tick.
func (s slowNodes) tickAll(round int) {
	s[0].group.run()
	for _, n := range s {
		n.completeDueWrites(round)
	}
	for _, n := range s {
		n.ref.Send(&Tick{1})
	}
	s[0].group.run()
}

// slowNode delays each write by writeTicks.
type slowNode struct {
	*testNode
	writeTicks  int
	submittedAt []int // submission round of each pending write
}

func newSlowNode(n *testNode, writeTicks int) *slowNode {
	n.delayWrites = true
	return &slowNode{testNode: n, writeTicks: writeTicks}
}

// completeDueWrites completes the writes whose delay has elapsed.
func (s *slowNode) completeDueWrites(round int) {
	for {
		for len(s.submittedAt) < len(s.pendingWrites) {
			s.submittedAt = append(s.submittedAt, round)
		}
		if len(s.submittedAt) == 0 || s.submittedAt[0]+s.writeTicks > round {
			return
		}

		done := s.pendingWrites[0]
		s.pendingWrites, s.submittedAt = s.pendingWrites[1:], s.submittedAt[1:]
		done()
		s.group.run()
	}
}
