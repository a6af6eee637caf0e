package leadership

import (
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	balanceInterval      = time.Second
	maxTransfersPerRound = 64 // limits transfers to preferred leaders
)

// RunBalancer periodically transfers leaderships to preferred leaders that are caught up and on
// stable nodes. Placement spreads preferred leaders evenly. An ineligible node transfers all
// its leaderships away instead. RunBalancer returns when the node stops.
func (mgr *Manager) RunBalancer() {
	ineligible := false
	mgr.nodeCtx.Every(balanceInterval, func(time.Time) { ineligible = mgr.balanceOnce(ineligible) })
}

// balanceOnce runs one balancing round and reports whether this node is ineligible to lead.
func (mgr *Manager) balanceOnce(wasIneligible bool) (ineligible bool) {
	mgr.evacuated.Store(mgr.isFaulty() && !mgr.hasLeader())
	if mgr.draining.Load() {
		return wasIneligible
	}

	ineligible = mgr.transferIfIneligible(wasIneligible)
	if !ineligible { // also under overload, which the extra leaderships may be causing
		mgr.rebalanceIfDue()
	}
	return ineligible
}

// rebalanceIfDue applies auto.leader.rebalance.enable and its interval. A rebalance that reaches
// maxTransfersPerRound continues in the next round.
func (mgr *Manager) rebalanceIfDue() {
	mgr.sinceRebalance += balanceInterval
	if !mgr.nodeCtx.Setting("auto.leader.rebalance.enable").Bool() {
		return
	}
	intervalSeconds := mgr.nodeCtx.Setting("leader.imbalance.check.interval.seconds").Int()
	if int64(mgr.sinceRebalance/time.Second) < intervalSeconds {
		return
	}

	started := mgr.transferToPreferredLeaders()
	if started < maxTransfersPerRound {
		mgr.sinceRebalance = 0
	}
}

// transferToPreferredLeaders starts up to maxTransfersPerRound leadership transfers and returns
// their number.
func (mgr *Manager) transferToPreferredLeaders() int {
	remaining := maxTransfersPerRound
	mgr.replicas.Each(func(ref *replica.Ref) {
		if remaining == 0 {
			return
		}
		if to := mgr.preferredTarget(ref); to != 0 {
			ref.Send(&replica.TransferLeadership{To: to})
			remaining--
		}
	})
	return maxTransfersPerRound - remaining
}

// preferredTarget returns the replica to which ref should transfer leadership now, or 0. That is
// the preferred leader or, while it cannot lead, a substitute in the preferred leader racks.
func (mgr *Manager) preferredTarget(ref *replica.Ref) storage.ReplicaID {
	first, ok := displacedLeader(ref)
	if !ok || !mgr.isStable(first.Node) {
		return mgr.substituteInLeaderRacks(ref)
	}
	return first.Replica
}

// substituteInLeaderRacks returns a replica in the preferred leader racks that can take over from
// ref, if ref leads outside them. Otherwise it returns 0.
//
// Only replicas that precede ref in the assignment qualify. Every transfer by the balancer thus
// moves toward the front, even if the nodes disagree on the setting, and a pinned order is
// respected.
func (mgr *Manager) substituteInLeaderRacks(ref *replica.Ref) storage.ReplicaID {
	v := ref.View()
	members := ref.Members()
	position := slices.IndexFunc(members, func(m replica.Member) bool { return m.Replica == ref.Replica })
	if v.Role != replica.Leader || position <= 0 {
		return 0
	}

	image := mgr.nodeCtx.Image()
	racks := image.LeaderRacksOf(image.RaftGroup(ref.RaftGroup))
	if racks.Contains(image.Nodes[mgr.nodeCtx.ID]) {
		return 0
	}

	for _, m := range members[:position] {
		if racks.Contains(image.Nodes[m.Node]) && slices.Contains(v.CaughtUp, m.Replica) && mgr.isStable(m.Node) {
			return m.Replica
		}
	}
	return 0
}

// displacedLeader returns the preferred replica of a partition if it is caught up, but ref is the leader.
func displacedLeader(ref *replica.Ref) (preferred replica.Member, ok bool) {
	v := ref.View()
	members := ref.Members()
	if ref.RaftGroup == metadata.MetaRaftGroup || v.Role != replica.Leader || len(members) == 0 {
		return replica.Member{}, false
	}

	preferred = members[0]
	return preferred, preferred.Replica != ref.Replica && slices.Contains(v.CaughtUp, preferred.Replica)
}
