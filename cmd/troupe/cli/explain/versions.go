package explain

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// outageUnverified is the code of the finding that MarkOutagesUnverified adds.
const outageUnverified = "outage-unverified"

// MarkOutagesUnverified adds a note to a status that the down nodes may run an incompatible build,
// and removes the remedies that would declare them lost.
func MarkOutagesUnverified(status *adminapi.ClusterStatus, down []int32, evidence string) {
	for i, f := range status.Findings {
		status.Findings[i].Remedies = slices.DeleteFunc(f.Remedies, declaresNodesLost)
	}

	status.Findings = slices.Insert(status.Findings, 0, adminapi.Finding{
		Code: outageUnverified, Cause: "a node that appears to be down may be running an incompatible build",
		Evidence: []string{evidence}, Nodes: down,
		Remedies: []string{"troupe cluster status --address ADDRESS   # with the HTTP address of that node"},
	})
}

func isUnverifiedOutage(f adminapi.Finding) bool { return f.Code == outageUnverified }

// declaresNodesLost matches the text of a remedy, because remedies have no codes.
func declaresNodesLost(remedy string) bool {
	return strings.Contains(remedy, "troupe cluster recover") || strings.Contains(remedy, "troupe cluster replace") ||
		strings.Contains(remedy, "permanent quorum loss")
}

// withSafeRemedies removes the remedies that declare nodes lost, if their outage is unverified.
func (s *clusterSurvey) withSafeRemedies(causes []Cause) []Cause {
	if slices.ContainsFunc(s.status.Findings, isUnverifiedOutage) {
		for i, f := range causes {
			causes[i].Remedies = slices.DeleteFunc(slices.Clone(f.Remedies), declaresNodesLost)
		}
	}
	return causes
}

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
