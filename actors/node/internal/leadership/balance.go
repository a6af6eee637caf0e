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

// preferredTarget returns the preferred replica if ref should transfer leadership to it now, and 0
// otherwise.
func (mgr *Manager) preferredTarget(ref *replica.Ref) storage.ReplicaID {
	first, ok := displacedLeader(ref)
	if !ok || !mgr.isStable(first.Node) {
		return 0
	}
	return first.Replica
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
