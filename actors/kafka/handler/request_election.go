package handler

import (
	"iter"
	"time"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/storage"
)

// afterElections calls respond once none of the Raft groups is electing a leader, or after limit.
// An election takes about 0.1 s, but a client that receives "no leader" can wait for seconds before
// its next attempt (ADR 38).
//
// Without an election, respond runs before afterElections returns. Otherwise it runs on a new
// goroutine, and the unresolved request retains its share of the memory budgets until then.
// raftGroups is iterated repeatedly, in any order.
func (c *Call) afterElections(raftGroups iter.Seq[storage.RaftGroupID], limit time.Duration, respond func()) {
	s, electing := lastElecting(c.Cluster, raftGroups)
	if !electing || limit <= 0 {
		respond()
		return
	}

	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(int32(min(limit, clusterinfo.MaxElectionWait).Milliseconds()))
		defer cancel()

		for electing && c.Cluster.AwaitElection(ctx, s) == nil {
			s, electing = lastElecting(c.Cluster, raftGroups)
		}
		respond()
	})
}

// afterConfirmingLeaders calls then once this node would know if a leader of the Raft groups had
// crashed before the request arrived. If no other node leads, then runs before the call returns.
func (c *Call) afterConfirmingLeaders(raftGroups iter.Seq[storage.RaftGroupID], then func()) {
	nodes := c.Cluster.RemoteLeaders(raftGroups)
	if len(nodes) == 0 {
		then()
		return
	}

	c.Go(func() {
		c.Cluster.ConfirmAlive(nodes)
		then()
	})
}

// lastElecting returns the electing Raft group with the highest ID. A node starts its elections in
// ID order, so few scans follow a wait for that group. It visits every group, so that their time
// limits run concurrently.
func lastElecting(c Topology, raftGroups iter.Seq[storage.RaftGroupID]) (last storage.RaftGroupID, found bool) {
	for s := range raftGroups {
		if c.IsElecting(s) {
			last, found = max(last, s), true
		}
	}
	return last, found
}
