package replica

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Throttle limits the rate at which new replicas catch up. It must be safe for concurrent use.
type Throttle interface {
	// Applies reports whether a throttle can delay the transfer to a replica.
	Applies(to storage.ReplicaID) bool
	// Admits reports whether a Raft message with log data may be sent to a replica now.
	Admits(to storage.ReplicaID) bool
	// Charge records bytes that were sent to a replica.
	Charge(to storage.ReplicaID, bytes int)
}

// isThrottled reports whether the throttle can delay a follower's backlog. Only learners are
// throttled, so a commit never waits for it. As in Kafka, a learner that has caught up is charged
// but not delayed, because it has no backlog.
func (a *Actor) isThrottled(to storage.ReplicaID) bool {
	return a.throttle != nil && a.isLearner(to) && a.throttle.Applies(to)
}

func (a *Actor) isLearner(id storage.ReplicaID) bool {
	return slices.Contains(a.replica.Members().GetLearners(), uint64(id))
}

// chargeThrottle charges the data that m carries to a learner.
func (a *Actor) chargeThrottle(m *raftpb.Message) {
	to := storage.ReplicaID(m.GetTo())
	if a.throttle == nil || !a.isLearner(to) {
		return
	}

	if bytes := carriedBytes(m); bytes > 0 {
		a.throttle.Charge(to, bytes)
	}
}

// carriedBytes returns the size of the entry and snapshot data in m.
func carriedBytes(m *raftpb.Message) int {
	bytes := len(m.GetSnapshot().GetData())
	for _, e := range m.Entries {
		bytes += len(e.Data)
	}
	return bytes
}
