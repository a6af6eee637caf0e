package clusterhealth

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// The reasons why the supervisor cannot give a partition a preferred leader in its preferred racks,
// each with a remedy.
const (
	noVoterInRacks = "they have no voter there; add a rack to the list, or add replicas with: " +
		"troupe topic move TOPIC --replicas N"
	pinnedOutsideRacks = "their assignments are pinned; release them with: troupe cluster unpin --topic TOPIC"
	pausedOutsideRacks = "rebalancing is paused; set auto.replica.rebalance.enable=true"
)

// assessLeaderRacks reports the preferred leader racks that cannot take effect without an operator.
// It omits leaders that are elsewhere because of a fault or a move, which have their own problems.
func assessLeaderRacks(image *metadata.Image) (problems []Problem) {
	known := image.Racks()
	isKnown := func(rack string) bool { return slices.Contains(known, rack) }
	report := func(format string, args ...any) {
		problems = append(problems, Problem{Kind: LeaderRacks, Node: -1, Reason: fmt.Sprintf(format, args...)})
	}

	for _, rack := range image.LeaderRacks(nil) {
		if !isKnown(rack) {
			report("no node is in rack %q; correct %s", rack, configdef.DefaultLeaderRacks)
		}
	}

	var withUnknownRack []string
	outside := make(map[string][]string) // partition names by reason
	for name, t := range image.Topics {
		racks := image.LeaderRacks(t.Configs)
		_, isOverridden := t.Configs[configdef.TopicLeaderRacks]
		if isOverridden && slices.ContainsFunc(racks, func(rack string) bool { return !isKnown(rack) }) {
			withUnknownRack = append(withUnknownRack, name)
		}
		if !slices.ContainsFunc(racks, isKnown) {
			continue
		}

		for _, p := range t.Partitions {
			if reason := reasonOutsideRacks(image, p, racks); reason != "" {
				outside[reason] = append(outside[reason], PartitionName(p))
			}
		}
	}

	if withUnknownRack != nil {
		slices.Sort(withUnknownRack)
		report("the preferred leader racks of %s include a rack without nodes; correct %s",
			diagnosis.List(withUnknownRack), configdef.TopicLeaderRacks)
	}
	for _, reason := range slices.Sorted(maps.Keys(outside)) {
		slices.Sort(outside[reason])
		report("partitions are led outside their preferred racks (%s), because %s",
			diagnosis.List(outside[reason]), reason)
	}
	return problems
}

// reasonOutsideRacks returns the reason why the preferred leader of p remains outside the racks. It
// returns "" if that leader is inside them, or if the supervisor will change it.
func reasonOutsideRacks(image *metadata.Image, p *metadata.Partition, racks metadata.LeaderRacks) string {
	isVoterInRacks := func(r metadata.Replica) bool {
		return r.Role == metadata.Voter && racks.Contains(image.Nodes[r.Node])
	}

	switch {
	case isVoterInRacks(p.Replicas[0]):
		return ""
	case !slices.ContainsFunc(p.Replicas, isVoterInRacks):
		return noVoterInRacks
	case p.Pinned:
		return pinnedOutsideRacks
	case image.IsRebalancingPaused():
		return pausedOutsideRacks
	}
	return ""
}
