package replica

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/storage"
)

// publishView publishes a new View if any reader-visible state changed.
func (a *Actor) publishView() {
	if a.replica.Restoring() {
		return // the restored state references entries that are not readable yet
	}

	a.nextView = View{
		RaftGroup: a.ref.RaftGroup,
		Replica:   a.ref.Replica,
		Role:      a.visibleRole(),
		Leader:    a.status.Leader,
		Epoch:     int32(a.status.Term),
		Conf:      a.replica.Members(),
		publisher: &a.ref.viewPublisher,
	}
	if a.status.Established {
		a.nextView.InSync = a.replica.InSync()
		a.nextView.CaughtUp = a.replica.CaughtUp()
		a.nextView.Readers = a.replica.ReadableFollowers()
	}
	a.handler.fillView(&a.nextView, a.replica.Start().Index+1)

	// Store the log end before the view. Otherwise a fetch could combine a new leader's view with an older
	// log end, and reject a valid offset as out of range.
	a.ref.end.Store(a.nextView.logEnd)

	last := a.ref.View()
	if last != nil && viewsEqual(last, &a.nextView) {
		return
	}

	// The supervisor limits restores by the sizes that leaders report. Until the periodic update, a
	// replica that was just opened or restored would report an empty log.
	if last == nil || last.Role != a.nextView.Role {
		a.ref.bytes.Store(a.handler.logBytes())
	}

	hasLostLeader := last != nil && last.Leader != 0 && a.nextView.Leader == 0
	if hasLostLeader && a.now != nil {
		a.ref.leaderLostAt.Store(a.now())
	}

	published := a.nextView // allocate only on change, which is the uncommon case
	a.ref.publish(&published)
	a.node.OnViewChanged(&published)
}

// visibleRole returns the role to publish. A leader appears as a candidate until it applies an
// entry of its own term, because its high watermark could be lower than consumers have already
// seen.
func (a *Actor) visibleRole() Role {
	switch {
	case a.status.Established:
		return Leader
	case a.status.Role == raft.Leader || a.status.Role == raft.Candidate:
		return Candidate
	case a.status.Role == raft.Learner:
		return Learner
	}
	return Follower
}

func viewsEqual(a, b *View) bool {
	sameLeadership := a.Role == b.Role && a.Leader == b.Leader && a.Epoch == b.Epoch
	sameOffsets := a.LogStart == b.LogStart && a.HighWatermark == b.HighWatermark && a.LastStable == b.LastStable
	if !sameLeadership || !sameOffsets || a.Applied() != b.Applied() {
		return false
	}

	return a.Conf == b.Conf &&
		slices.Equal(a.InSync, b.InSync) &&
		slices.Equal(a.CaughtUp, b.CaughtUp) &&
		slices.Equal(a.Readers, b.Readers)
}

func notLeader(leader storage.ReplicaID) *protocol.Error {
	if leader == 0 {
		return protocol.Errorf(kerr.NotLeaderForPartition,
			"this node is not the partition leader; the leader is unknown")
	}
	return protocol.Errorf(kerr.NotLeaderForPartition,
		"this node is not the partition leader; the leader is replica %d", leader)
}

func errQuarantined(cause error) *protocol.Error {
	return protocol.Errorf(kerr.KafkaStorageError, "this replica is quarantined: %v", cause)
}
