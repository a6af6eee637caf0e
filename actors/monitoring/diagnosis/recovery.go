package diagnosis

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/backlog"
)

// diagnoseLag explains the out-of-sync replicas of the nodes that have no other fault. It advises
// waiting only for a backlog that was measured to shrink.
func (c Cluster) diagnoseLag() (all []Finding) {
	var unmeasured []int32
	for _, n := range c.Nodes {
		if !c.canCatchUp(n.ID) {
			continue
		}

		lagging := c.outOfSyncOn(n.ID)
		isMeasured := n.Recovery != nil && n.Recovery.State != backlog.Measuring
		switch {
		case isMeasured && lagging != nil:
			all = append(all, diagnoseRecovery(*n.Recovery).
				withEvidence("connected, but not in the ISR of %s", List(lagging)))
		case isMeasured: // for example, a read replica, which is never in the ISR
			all = append(all, diagnoseRecovery(*n.Recovery))
		case lagging != nil:
			unmeasured = append(unmeasured, n.ID)
		}
	}

	if unmeasured == nil {
		return all
	}
	return append(all, fault(ReplicaLagging, "replicas on %s are out of sync", nodeList(unmeasured)).
		withEvidence("connected, but not in the ISR of %s", List(c.outOfSyncOn(unmeasured...))).
		withRemedy("run troupe cluster status in 30 seconds, when it has measured whether the backlog shrinks").
		withNodes(unmeasured...))
}

// diagnoseAwaitedCatchUp explains the partitions with AwaitedNodes. diagnoseLag adds the progress
// of those nodes.
func (c Cluster) diagnoseAwaitedCatchUp(partitions []Partition) Finding {
	var awaited, voters []int32
	for _, p := range partitions {
		awaited = append(awaited, p.AwaitedNodes...)
		voters = append(voters, p.Voters...)
	}
	slices.Sort(awaited)
	awaited = slices.Compact(awaited)

	f := fault(NoLeader, "partitions are unavailable until the catch-up of %s ends: %s",
		nodeList(awaited), List(partitions)).
		withEvidence("their new leaders cannot commit until a majority of the replicas has the whole log").
		withRemedy("follow the catch-up in troupe cluster status, and do not restart other nodes until it ends")
	if down := c.disconnected(voters); len(down) > 0 {
		f = f.withRemedy("or restore %s, whose replicas may lack less data", nodeList(down))
	}
	return f
}

// outOfSyncOn returns the partitions that have a leader, and an out-of-sync voter on any of the
// nodes.
func (c Cluster) outOfSyncOn(nodes ...int32) []Partition {
	isListed := func(id int32) bool { return slices.Contains(nodes, id) }
	return filter(c.Partitions, func(p Partition) bool {
		return p.Leader >= 0 && slices.ContainsFunc(p.OutOfSync, isListed)
	})
}

// diagnoseRecovery explains a recovery that is no longer in the state backlog.Measuring.
func diagnoseRecovery(r backlog.Recovery) (f Finding) {
	switch r.State {
	case backlog.Stalled:
		f = fault(RecoveryStalled, "the recovery of node %d makes no progress", r.Node).
			withEvidence("it lacks %s in %s, and has received nothing for %s",
				Size(r.Bytes), Count(r.Replicas, "replica"), Duration(r.IdleSeconds)).
			withRemedy("check the network path from the other nodes to the bulk port of node %d, and its log", r.Node)
	case backlog.Growing:
		f = fault(BacklogGrowing, "node %d is not catching up, and will not at the current rates", r.Node).
			withEvidence("it lacks %s in %s and receives %s/s, but the backlog %s",
				Size(r.Bytes), Count(r.Replicas, "replica"), Size(int64(r.BytesPerSecond)), describeGrowth(r)).
			withRemedy("reduce the writes to its partitions: pause producers, or lower their producer_byte_rate quota").
			withRemedy("or give node %d more network or disk bandwidth, whichever is saturated", r.Node)
	default:
		return fault(ReplicaLagging, "node %d is catching up", r.Node).
			withEvidence("it lacks %s in %s and receives %s/s",
				Size(r.Bytes), Count(r.Replicas, "replica"), Size(int64(r.BytesPerSecond))).
			withRemedy("wait about %s, and do not restart other nodes until then", Duration(r.Seconds)).
			withNodes(r.Node)
	}

	if r.Throttled {
		f = f.withRemedy("or raise leader.replication.throttled.rate and follower.replication.throttled.rate, " +
			"which limit this rebuild")
	}
	if r.Rebuilding > 0 && r.State == backlog.Growing {
		f = f.withRemedy("or raise rebuild.bytes.per.second on the other nodes, if the rate is close to it")
	}
	if r.Rebuilding > 0 && r.State == backlog.Stalled {
		f = f.withRemedy("see troupe cluster moves for the condition that each rebuild waits for")
	}
	return f.withNodes(r.Node)
}

func describeGrowth(r backlog.Recovery) string {
	if r.GrowthPerSecond < 1 {
		return "barely changes"
	}
	return fmt.Sprintf("grows by %s/s", Size(int64(r.GrowthPerSecond)))
}

// Outlook returns the expected time of a recovery, or the reason that it has none. The status and
// the console show it in the same words.
func Outlook(state backlog.State, seconds float64) string {
	switch state {
	case backlog.Shrinking:
		return "about " + Duration(seconds)
	case backlog.Growing:
		return "never at this rate"
	case backlog.Stalled:
		return "no progress"
	}
	return "not known yet"
}

// Duration formats an estimated time without suggesting more precision than it has.
func Duration(seconds float64) string {
	const minute, hour, day = 60, 60 * 60, 24 * 60 * 60
	switch {
	case seconds < 100:
		return fmt.Sprintf("%.0f s", max(1, seconds))
	case seconds < 100*minute:
		return fmt.Sprintf("%.0f min", seconds/minute)
	case seconds < 2*day:
		return fmt.Sprintf("%.1f h", seconds/hour)
	}
	return fmt.Sprintf("%.0f days", seconds/day)
}

// Size formats a number of bytes in binary units.
func Size(bytes int64) string {
	f := float64(bytes)
	unit := "B"
	for _, next := range []string{"KiB", "MiB", "GiB", "TiB", "PiB"} {
		if f < 1000 {
			break
		}
		f /= 1024
		unit = next
	}

	if unit == "B" || f >= 100 {
		return fmt.Sprintf("%.0f %s", f, unit)
	}
	return fmt.Sprintf("%.1f %s", f, unit)
}
