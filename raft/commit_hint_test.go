package raft

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"
)

// The transferee misses the latest commit index and receives it as a hint from its voters. The hint
// must not end its candidacy, which would leave the group leaderless for an election timeout.
func TestCommitHintDoesNotAbortTransfereeElection(t *testing.T) {
	g := newSimGroup(t, 1, false)
	leader := g.elect()
	g.drain()

	// Commit an entry without notifying replica 2.
	leader.replica.Propose([]byte("12345678"))
	g.processReady(leader)
	g.drainDropping(func(m *raftpb.Message) bool {
		return m.GetTo() == 2 && m.GetCommit() >= leader.replica.Status().Last
	})

	leader.replica.TransferLeadership(2)
	g.processReady(leader)
	g.drain()

	g.requireRole(g.members[1], Leader)
}

// drainDropping is like drain but drops the messages for which lost returns true.
func (g *simGroup) drainDropping(lost func(*raftpb.Message) bool) {
	for moved := true; moved; {
		g.network = slices.DeleteFunc(g.network, func(p packet) bool {
			m, ok := p.payload.(*raftpb.Message)
			return ok && lost(m)
		})

		moved = len(g.network) > 0
		g.deliver(false)
		for _, m := range g.members {
			for len(m.queue) > 0 {
				g.sync(m)
				g.processReady(m)
				moved = true
			}
		}
	}
}
