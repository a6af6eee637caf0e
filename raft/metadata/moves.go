package metadata

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// IsCordoned reports whether cordoned.log.dirs excludes node n from the placement of new replicas.
// A node has one directory, so any entry cordons it. The dynamic value overrides the startup value.
func (i *Image) IsCordoned(n NodeID) bool {
	if dirs, set := i.NodeConfigs[n][configdef.CordonedLogDirs]; set {
		return dirs != ""
	}
	return i.Nodes[n] != nil && i.Nodes[n].StartedCordoned
}

// CheckPlacementNode returns an error if n cannot receive a partition that it does not host yet.
func (i *Image) CheckPlacementNode(n NodeID) *protocol.Error {
	if err := i.CheckNodeEligible(n); err != nil || !i.IsCordoned(n) {
		return err
	}
	return protocol.Errorf(kerr.InvalidReplicaAssignment,
		"The manual partition assignment includes broker %d, but all its log directories are cordoned.", n)
}

// IsPlacementNode reports whether n is eligible, and neither cordoned nor unmatched.
func (i *Image) IsPlacementNode(n NodeID) bool {
	return i.CheckPlacementNode(n) == nil && !i.IsUnmatched(n)
}

// NumPlacementNodes returns the number of nodes for which IsPlacementNode is true.
func (i *Image) NumPlacementNodes() (n int) {
	for id := range i.Nodes {
		if i.IsPlacementNode(id) {
			n++
		}
	}
	return n
}

// checkReplicaNode returns an error if a replica of p cannot be created on n. A cordoned node can
// rebuild the replicas that it already hosts, or hosted before the current move.
func (i *Image) checkReplicaNode(p *Partition, n NodeID) *protocol.Error {
	isHost := slices.ContainsFunc(p.Members(), func(r Replica) bool { return r.Node == n })
	if isHost || slices.Contains(p.OriginalVoters(), n) {
		return i.CheckNodeEligible(n)
	}
	return i.CheckPlacementNode(n)
}

// IsRebalancingPaused reports whether auto.replica.rebalance.enable is false.
func (i *Image) IsRebalancingPaused() bool {
	return !i.nodeSetting(DefaultNode, configdef.AutoReplicaRebalance).Bool()
}

// nodeSetting returns a broker setting of any node. It assumes the local node's startup
// configuration.
func (i *Image) nodeSetting(n NodeID, name string) configdef.Value {
	return LocalConfig{Node: n, Static: i.local.Static}.Setting(i, name)
}

// ThrottleSide selects one of Kafka's two replication throttles. It is the prefix of their
// settings.
type ThrottleSide string

// The sides of a replica transfer.
const (
	LeaderThrottle   ThrottleSide = "leader.replication.throttled."
	FollowerThrottle ThrottleSide = "follower.replication.throttled."
)

// ThrottleRate returns the limit in bytes per second that transfers of p share with the other
// throttled transfers of node n, or 0 if they are unlimited. The metadata Raft group is never
// throttled.
func (i *Image) ThrottleRate(side ThrottleSide, p *Partition, n NodeID) int64 {
	t := i.Topics[p.Topic]
	rate := i.nodeSetting(n, string(side)+"rate").Int()
	if t == nil || rate == math.MaxInt64 {
		return 0
	}

	list := t.Configs[string(side)+"replicas"] // in canonical form
	allThrottled := list == "*" || i.nodeSetting(n, configdef.ThrottleAllReplicas).Bool()
	if allThrottled || strings.Contains(","+list+",", fmt.Sprintf(",%d:%d,", p.Index, n)) {
		return max(rate, 1) // 0 would mean unlimited
	}
	return 0
}

// IsThrottled reports whether a throttle can delay the new replicas of p under any of its leaders.
// planned lists the nodes of replicas that have not been added yet.
func (i *Image) IsThrottled(p *Partition, planned ...NodeID) bool {
	if !p.IsReconfiguring() && len(planned) == 0 {
		return false
	}

	limitsReceiving := func(n NodeID) bool { return i.ThrottleRate(FollowerThrottle, p, n) > 0 }
	if slices.ContainsFunc(planned, limitsReceiving) {
		return true
	}
	return slices.ContainsFunc(p.Members(), func(r Replica) bool {
		limitsSending := i.ThrottleRate(LeaderThrottle, p, r.Node) > 0
		return limitsSending || (r.Pending && limitsReceiving(r.Node))
	})
}
