package explain

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// isIncompatible reports whether a node is running, but is part of a version mismatch.
func (s *clusterSurvey) isIncompatible(node int32) bool {
	if s.hasProblem(node, clusterhealth.Incompatible) {
		return true
	}

	// The status lists only the other side of a mismatch. If the survey's observer is on that side,
	// it is disconnected from the nodes that are up in the status.
	isUp := slices.ContainsFunc(s.status.Nodes, func(n adminapi.NodeHealth) bool { return n.ID == node && n.Up })
	return isUp && s.hasProblem(s.Observer, clusterhealth.Incompatible)
}
