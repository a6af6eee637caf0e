package clusterhealth

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// assessRacks returns a problem for each rack whose loss would leave a Raft group without a quorum.
// A cluster in a single rack is not meant to survive its loss and has no such problem.
func assessRacks(image *metadata.Image) (problems []Problem) {
	stopped := map[string][]string{} // partition names by rack
	for _, n := range image.Nodes {
		stopped[n.Rack] = nil
	}
	if len(stopped) < 2 {
		return nil
	}

	votersByRack := map[string]int{}
	ForEachPartition(image, func(part *metadata.Partition) {
		clear(votersByRack)
		voters := part.CurrentVoters()
		for _, r := range voters {
			if n := image.Nodes[r.Node]; n != nil && n.Rack != "" {
				votersByRack[n.Rack]++
			}
		}

		for rack, n := range votersByRack {
			if keepsMajority := len(voters)-n > len(voters)/2; !keepsMajority {
				stopped[rack] = append(stopped[rack], PartitionName(part))
			}
		}
	})

	for _, rack := range slices.Sorted(maps.Keys(stopped)) {
		if names := stopped[rack]; names != nil {
			problems = append(problems, Problem{Kind: RackQuorum, Node: -1, Reason: fmt.Sprintf(
				"the loss of rack %q would stop %s; each rack must hold fewer than half of the voters",
				rack, diagnosis.List(names))})
		}
	}
	return problems
}
