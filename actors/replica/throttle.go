package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Throttle limits the rate at which new replicas catch up. It must be safe for concurrent use.
type Throttle interface {
	// Applies reports whether a throttle on any node can delay the transfer to a replica.
	Applies(to storage.ReplicaID) bool
	// Admits reports whether a Raft message with log data may be sent to a replica now.
	Admits(to storage.ReplicaID) bool
	// Charge records bytes that were sent to a replica.
	Charge(to storage.ReplicaID, bytes int)
}

// passThrottle reports whether m may be sent and, if so, charges it. Only learners are throttled,
// so a commit never waits for t. As in Kafka, a learner that has caught up is charged but not
// delayed.
func passThrottle(t Throttle, members *raftpb.ConfState, m *raftpb.Message) bool {
	if t == nil || !slices.Contains(members.GetLearners(), m.GetTo()) {
		return true
	}

	to := storage.ReplicaID(m.GetTo())
	bytes := len(m.GetSnapshot().GetData())
	for _, e := range m.Entries {
		bytes += len(e.Data)
	}
	if bytes == 0 {
		return true
	}

	caughtUp := m.GetType() == raftpb.MsgApp && m.GetIndex() >= m.GetCommit()
	if !caughtUp && !t.Admits(to) {
		return false
	}

	t.Charge(to, bytes)
	return true
}
