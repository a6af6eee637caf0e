package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Links provides the flow control of a node's peer connections (ADR 37). It must be safe for
// concurrent use.
type Links interface {
	// Window returns the window of the bulk connection to a node. It is never nil.
	Window(to metadata.NodeID) *transport.Window
	// IsUrgent reports whether a Raft group needs a lagging replica before it can accept writes.
	IsUrgent(storage.RaftGroupID) bool
}

// unlimitedLinks implements Links with a window to which nothing is ever charged.
type unlimitedLinks struct{ window *transport.Window }

func (l unlimitedLinks) Window(metadata.NodeID) *transport.Window { return l.window }
func (unlimitedLinks) IsUrgent(storage.RaftGroupID) bool          { return false }

// backlogPermit is a leader's permit to send a part of one follower's backlog.
type backlogPermit struct {
	to      storage.ReplicaID
	permit  *transport.Permit
	urgent  bool
	granted bool // the actor has learned of the grant, and uses it in the next Ready
}

// sendPermitGranted reports that a backlogPermit was granted. It arrives through the mailbox, so
// heartbeats, proposals and the other followers continue while a backlog waits.
type sendPermitGranted struct{ permit *transport.Permit }

// hasRoom implements raft.Config.HasRoom.
func (a *Actor) hasRoom(to storage.ReplicaID, bytes int) bool {
	node := a.nodeOf(to)

	// Clients of all partitions depend on these Raft groups, so they do not wait for a slow disk.
	isEssential := a.ref.RaftGroup == metadata.MetaRaftGroup || a.hasCoordinator
	return !a.wouldDropEntries(node) && a.links.Window(node).HasRoom(bytes, isEssential)
}

// wouldDropEntries reports whether a node has no disk space for this Raft group's entries. The
// metadata is exempt, because deleting a topic requires a metadata write.
func (a *Actor) wouldDropEntries(node metadata.NodeID) bool {
	return a.ref.RaftGroup != metadata.MetaRaftGroup && a.isDiskFull != nil && a.isDiskFull(node)
}

// onSendPermitGranted lets the next Ready read a follower's backlog, unless the permit was
// canceled.
func (a *Actor) onSendPermitGranted(permit *transport.Permit) {
	i := slices.IndexFunc(a.backlogPermits, func(p backlogPermit) bool { return p.permit == permit })
	if i < 0 {
		return
	}
	p := &a.backlogPermits[i]
	p.granted = true

	switch {
	case a.mustHoldBacklog(p.to):
		// The throttle or the peer's disk has filled up during the wait.
	case a.isThrottled(p.to):
		a.replica.GrantBacklog(p.to, 1) // one message, because the throttle is charged afterwards
	default:
		a.replica.GrantBacklog(p.to, permit.Bytes())
	}
}

// mustHoldBacklog reports whether something other than the link stops a follower's backlog. Every
// Ready reports the backlog again, and a responsive follower that lags keeps its leader ticking.
func (a *Actor) mustHoldBacklog(to storage.ReplicaID) bool {
	return a.wouldDropEntries(a.nodeOf(to)) || (a.isThrottled(to) && !a.throttle.Admits(to))
}

// holdsPermitFor reports whether the current Ready may read a follower's backlog.
func (a *Actor) holdsPermitFor(to storage.ReplicaID) bool {
	return slices.ContainsFunc(a.backlogPermits, func(p backlogPermit) bool { return p.to == to && p.granted })
}

// updateBacklogPermits releases the permits that Ready has used or that are no longer needed, and
// requests one for each backlog. The messages of that Ready must have been sent.
func (a *Actor) updateBacklogPermits(backlogs []raft.Backlog) {
	a.backlogPermits = slices.DeleteFunc(a.backlogPermits, func(p backlogPermit) bool {
		isNeeded := slices.ContainsFunc(backlogs, func(b raft.Backlog) bool { return b.To == p.to })
		if isNeeded && !p.granted {
			return false
		}
		p.permit.Release()
		return true
	})

	for _, b := range backlogs {
		a.requestBacklogPermit(b)
	}
}

// requestBacklogPermit queues a request, or expedites the waiting one if it has become urgent.
func (a *Actor) requestBacklogPermit(b raft.Backlog) {
	urgent := b.Uncommitted || a.links.IsUrgent(a.ref.RaftGroup)

	if i := slices.IndexFunc(a.backlogPermits, func(p backlogPermit) bool { return p.to == b.To }); i >= 0 {
		if p := &a.backlogPermits[i]; urgent && !p.urgent {
			p.urgent = true
			p.permit.Expedite()
		}
		return
	}

	if a.mustHoldBacklog(b.To) {
		return
	}
	permit := a.links.Window(a.nodeOf(b.To)).RequestPermit(a.ref.RaftGroup, urgent, func(p *transport.Permit) {
		a.ref.send(&sendPermitGranted{permit: p})
	})
	a.backlogPermits = append(a.backlogPermits, backlogPermit{to: b.To, permit: permit, urgent: urgent})
}

// releaseBacklogPermits returns a stopping replica's permits. Other replicas would wait for them
// forever.
func (a *Actor) releaseBacklogPermits() { a.updateBacklogPermits(nil) }
