package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Rest tells a replica whether its node drains: it then hands leadership over and does not look for
// it.
type Rest struct{ On bool }

// isrTicks is how often a leader looks who is in sync, in ticks: once a turn, as it asks who has by
// now what was committed when it looked last.
const isrTicks = raft.HeartbeatTicks

// take takes what came with a turn: time first, and only once however often it passed meanwhile. On
// a node that is behind with its turns, the leader's word may be in the next frame: to count all of
// the ticks would take a leader for silent because this node is slow, and the elections would make
// it slower. If the replica breaks over a message, those behind it are returned: nobody has them.
func (a *Actor) take(messages []any) (left []any) {
	ticks := ticksIn(messages)
	if ticks > 0 {
		if err := a.tick(ticks); err != nil {
			a.quarantine(err)
			return messages
		}
	}
	for i, m := range messages {
		if _, time := m.(*Tick); time {
			continue
		}
		if err := a.handleMessage(m); err != nil {
			a.quarantine(err)
			return messages[i+1:]
		}
	}
	if ticks > 0 {
		a.maybeCampaign()
	}
	return nil
}

// ticksIn are the ticks that pass with a turn: as many as one message brings, or as lie between two
// heartbeats.
func ticksIn(messages []any) int {
	most, all := 0, 0
	for _, m := range messages {
		if t, ok := m.(*Tick); ok {
			most, all = max(most, t.Ticks), all+t.Ticks
		}
	}
	return max(most, min(all, raft.HeartbeatTicks))
}

func (a *Actor) tick(n int) error {
	if err := a.replayIdleHeartbeats(); err != nil {
		return err
	}
	a.sawHeartbeat = a.status.Role == raft.Leader
	a.ref.consulted.tick(a.ticks + 1)
	for range n {
		a.ticks++
		a.replica.Tick()
		if a.status.Role == raft.Leader && a.ticks%isrTicks == 0 {
			a.inSync = a.replica.InSync()
		}
		a.reconcileMembership()
	}
	return nil
}

// nodeOf returns the node of a replica, nobody if it is unknown.
func (a *Actor) nodeOf(r storage.ReplicaID) metadata.NodeID {
	if node := a.members.NodeOf(r); node != noNode {
		return node
	}
	if node, met := a.unknownReplicas[r]; met {
		return node
	}
	return noNode
}

// meet remembers where a replica sends from that the metadata here do not know yet. It may lead the
// very shard that would bring newer ones, and only gets there if it is answered.
func (a *Actor) meet(m *Step) {
	from := storage.ReplicaID(m.Message.GetFrom())
	if a.members.NodeOf(from) != noNode {
		return
	}
	if a.unknownReplicas == nil {
		a.unknownReplicas = make(map[storage.ReplicaID]metadata.NodeID)
	}
	a.unknownReplicas[from] = m.From
}

// transfer hands leadership over; without a target to the replica in sync whose log is longest.
func (a *Actor) transfer(to storage.ReplicaID) {
	if a.status.Role != raft.Leader {
		return
	}
	if to == 0 {
		to = a.furthest()
	}
	if to != 0 && to != a.ref.Replica {
		a.replica.TransferLeadership(to)
	}
}

func (a *Actor) furthest() storage.ReplicaID {
	var best raft.Progress
	for _, p := range a.replica.Progress() {
		if p.Replica != a.ref.Replica && !p.Learner && p.Match >= best.Match && slices.Contains(a.inSync, p.Replica) {
			best = p
		}
	}
	return best.Replica
}

// checkpoint writes a checkpoint and answers when all is durable.
func (a *Actor) checkpoint(c *Checkpoint) error {
	a.pendingCheckpoints = append(a.pendingCheckpoints, c)
	fx, err := a.replica.Checkpoint()
	a.executeEffects(fx)
	return err
}

func (a *Actor) checkpointed() {
	if len(a.pendingCheckpoints) == 0 || !a.replica.Durable() {
		return
	}
	a.forgetCheckpoints()
}

// forgetCheckpoints answers who waits for a checkpoint.
func (a *Actor) forgetCheckpoints() {
	for _, c := range a.pendingCheckpoints {
		c.Done()
	}
	a.pendingCheckpoints = nil
}
