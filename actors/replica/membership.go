package replica

import (
	"slices"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// MembersChanged delivers the target membership after a metadata change.
type MembersChanged struct {
	Members Members
	Version uint64 // partition version
	Index   uint64 // metadata image index
	Term    uint64 // term passed to Node.RefreshMembers, if this is its response
}

// Membership is an immutable snapshot of a replica's Raft configuration and reconfiguration
// progress.
type Membership struct {
	raft.Membership
	Version         uint64 // partition version of the target membership
	IsLeader        bool   // this and the next two fields are set only by a reconfiguring leader
	WaitReason      string // reason the change is blocked, if any
	RejectedChanges int    // changes proposed by this leader that Raft ignored
}

// Intervals, in ticks, for reconciling membership and publishing the log size.
const (
	membershipCheckTicks = 2
	logSizeUpdateTicks   = 10
)

// membershipFreshness tracks whether the target membership is current. A new leader may have older
// metadata than its predecessor, and could re-add a removed replica that is about to be deleted. A
// leader therefore refreshes the target once per term before changing membership.
type membershipFreshness struct {
	index         uint64 // index of the latest metadata image
	requestedTerm uint64 // term of the last refresh request
	confirmedTerm uint64 // term of the last refresh response
}

// ensureMembershipFresh reports whether the target membership was refreshed in this term or
// requires no change. Otherwise it requests a refresh. The metadata leader checks its own state
// machine instead.
func (a *Actor) ensureMembershipFresh() bool {
	if a.ref.RaftGroup == metadata.MetaRaftGroup {
		return !a.handler.isMembershipStale(a.change.version)
	}

	term := a.status.Term
	if a.freshness.confirmedTerm == term || !a.needsReconfiguration() {
		return true
	}

	if a.freshness.requestedTerm != term {
		a.freshness.requestedTerm = term
		a.node.RefreshMembers(a.ref, term)
	}
	return false
}

// membershipChange tracks the reconfiguration requested by the metadata.
type membershipChange struct {
	version    uint64
	target     raft.TargetMembers
	inProgress bool // the metadata has not yet recorded completion
	rejected   int
	startIndex uint64 // applied index when the target was received
}

// setTarget resets the change to the membership specified by the metadata.
func (c *membershipChange) setTarget(members Members, version uint64) {
	*c = membershipChange{version: version}
	for _, m := range members {
		switch {
		case m.Lost:
			c.target.Lost = append(c.target.Lost, m.Replica)
		case m.Leaving:
			// A departing replica is absent from the target.
		case m.Role == metadata.Voter:
			c.target.Voters = append(c.target.Voters, m.Replica)
		default:
			c.target.Learners = append(c.target.Learners, m.Replica)
		}

		// The leader never adds a replica again after it has left the configuration, because its
		// node may be about to delete the log. Joined tells such a replica from one that has yet to
		// be added.
		if !m.Leaving && (!m.Pending || m.Reinstated) {
			c.target.Joined = append(c.target.Joined, m.Replica)
		}
		c.inProgress = c.inProgress || m.Leaving || m.Pending
	}
}

func (a *Actor) onMembersChanged(m *MembersChanged) {
	// The refresh counts even if a newer update has overtaken its response. It is requested only
	// once per term, so the leader would otherwise wait for it forever.
	a.freshness.confirmedTerm = max(a.freshness.confirmedTerm, m.Term)
	if m.Index < a.freshness.index {
		return // stale update
	}

	a.freshness.index = m.Index
	a.members = m.Members
	a.unknownReplicas = nil
	a.ref.members.Store(&m.Members)
	a.change.setTarget(m.Members, m.Version)
	a.change.startIndex = a.status.Applied
}

// reconcileMembership advances a leader one step toward the target membership and publishes the
// result. If a canceled reassignment leaves no change to apply, it proposes an empty entry, because
// the metadata only accepts membership reports with a higher index than the previous report.
func (a *Actor) reconcileMembership() {
	if a.ticks%logSizeUpdateTicks == 0 {
		a.ref.bytes.Store(a.handler.logBytes())
	}

	if a.ticks%membershipCheckTicks != 0 || a.change.version == 0 {
		return
	}

	mayReconfigure := false
	if a.status.Role == raft.Leader && a.status.Transferee == 0 {
		mayReconfigure = a.ensureMembershipFresh()
	}

	var step raft.ReconfigStatus
	if mayReconfigure && a.needsReconfiguration() {
		a.change.target.Racks = a.memberRacks()
		step = a.replica.Reconfigure(a.change.target)
		if step.Rejected {
			a.change.rejected++
		}
	}

	tookAction := step.Proposed || step.Transfer != 0
	needsNewerIndex := a.change.inProgress && a.status.Last <= a.change.startIndex
	if mayReconfigure && !tookAction && needsNewerIndex {
		if _, ok := a.replica.Propose(nil); ok {
			a.change.startIndex = 0 // propose only once, even if ticks are batched
		}
	}

	a.publishMembership(step)
}

// memberRacks returns the current rack of each member, or nil if racks are not available.
func (a *Actor) memberRacks() map[storage.ReplicaID]string {
	if a.rackOf == nil {
		return nil
	}

	racks := make(map[storage.ReplicaID]string, len(a.members))
	for _, m := range a.members {
		racks[m.Replica] = a.rackOf(m.Node)
	}
	return racks
}

// needsReconfiguration reports whether the Raft configuration differs from the target or this
// replica is not a target voter.
func (a *Actor) needsReconfiguration() bool {
	return !a.change.target.Matches(a.replica.Members()) || !slices.Contains(a.change.target.Voters, a.ref.Replica)
}

// publishMembership publishes the membership if it changed or a reconfiguration is in progress.
func (a *Actor) publishMembership(r raft.ReconfigStatus) {
	now := a.replica.Membership()
	if a.isMembershipPublished(now) {
		return
	}

	published := &Membership{Membership: now, Version: a.change.version}
	if a.status.Role == raft.Leader && a.change.inProgress {
		published.IsLeader = true
		published.WaitReason = r.WaitReason
		published.RejectedChanges = a.change.rejected
	}

	a.ref.membership.Store(published)
}

// isMembershipPublished reports whether the published membership is current and no reconfiguration
// is in progress.
func (a *Actor) isMembershipPublished(now raft.Membership) bool {
	last := a.ref.membership.Load()
	if last == nil || last.IsLeader || a.change.inProgress {
		return false
	}
	return last.Conf == now.Conf && last.Durable == now.Durable && last.Version == a.change.version
}

// isMembershipStale implements requestHandler. A partition log does not contain its target
// membership.
func (p *partitionHandler) isMembershipStale(uint64) bool { return false }

// isMembershipStale implements requestHandler. The metadata log contains its own target membership.
// A busy node may deliver updates late at startup, and a leader that used a stale target would
// remove newly added members.
func (h *metadataHandler) isMembershipStale(version uint64) bool {
	meta := h.machine.Image().Meta
	return meta != nil && meta.Version != version
}

// logBytes implements requestHandler.
func (p *partitionHandler) logBytes() int64 { return p.machine.Bytes() }

// logBytes implements requestHandler. The metadata log size is negligible.
func (h *metadataHandler) logBytes() int64 { return 0 }

// logBytesAfter implements requestHandler.
func (p *partitionHandler) logBytesAfter(index, logStart uint64) int64 {
	return p.machine.BytesAfter(index, logStart)
}

// logBytesAfter implements requestHandler.
func (h *metadataHandler) logBytesAfter(_, _ uint64) int64 { return 0 }

// NodeOf returns the node that hosts replica r, or -1 if r is not a member.
func (m Members) NodeOf(r storage.ReplicaID) metadata.NodeID {
	for _, member := range m {
		if member.Replica == r {
			return member.Node
		}
	}
	return noNode
}
