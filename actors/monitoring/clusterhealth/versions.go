package clusterhealth

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Mismatch describes a running peer whose build cannot communicate with this node's.
type Mismatch struct {
	Build  string // empty if the peer does not report it
	Reason string // completes "node 2 ..." with both versions
}

func (snap Snapshot) isIncompatible(id metadata.NodeID) bool {
	_, found := snap.Mismatches[id]
	return found
}

// assessVersions reports the incompatible peers, and a feature level that all nodes could exceed.
func (snap Snapshot) assessVersions() (problems []Problem) {
	for _, id := range slices.Sorted(maps.Keys(snap.Mismatches)) {
		problems = append(problems, Problem{Kind: Incompatible, Node: id, Reason: snap.Mismatches[id].Reason})
	}

	// An incompatible node could not register its build, so its supported levels are unknown.
	level := snap.Image.HighestSupportedLevel(metadata.ClusterVersion)
	if level > snap.Image.Feature(metadata.ClusterVersion) && len(snap.Mismatches) == 0 {
		problems = append(problems, Problem{Kind: UpgradePending, Node: -1, Reason: fmt.Sprintf(
			"all nodes support %[1]s %[2]d; when you no longer need to roll back, run: "+
				"troupe broker features --set %[1]s=%[2]d --yes", metadata.ClusterVersion, level)})
	}
	return problems
}
