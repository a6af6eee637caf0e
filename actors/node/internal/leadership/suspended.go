package leadership

import (
	"fmt"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// SuspendedWork returns the local leaderships that the balancer withholds from their preferred
// leaders. It omits preferred leaders that are ineligible or out of sync, which status already reports.
func (mgr *Manager) SuspendedWork() (all []clusterhealth.Suspension) {
	mgr.replicas.Each(func(ref *replica.Ref) {
		preferred, ok := displacedLeader(ref)
		if !ok || mgr.IsIneligible(preferred.Node) {
			return
		}

		if reason := mgr.balancingBlocker(preferred.Node); reason != "" {
			all = append(all, clusterhealth.Suspension{
				RaftGroup: ref.RaftGroup, Work: "leader balancing", Detail: reason,
			})
		}
	})
	return all
}

// balancingBlocker returns the reason why leadership does not return to an eligible node, or "".
func (mgr *Manager) balancingBlocker(id metadata.NodeID) string {
	switch health := mgr.nodeCtx.Health().Of(id); {
	case !mgr.nodeCtx.Setting("auto.leader.rebalance.enable").Bool():
		return "auto.leader.rebalance.enable is false; enable it, or elect the preferred leaders"
	case health.Overloaded:
		return fmt.Sprintf("the preferred leader, node %d, is overloaded; reduce its load or add CPU capacity", id)
	case health.HoldDown > 0:
		return fmt.Sprintf("the preferred leader, node %d, failed recently and must first stay healthy", id)
	}
	return ""
}
