package console

import (
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

// incident is a finding together with the root causes that it describes. The overview shows it
// instead of those causes, because only the finding has remedies.
type incident struct {
	diagnosis.Finding
	causes []clusterhealth.Cause
}

// describedKinds lists the problem kind that a finding describes, unless its code has the same name.
var describedKinds = map[diagnosis.Code]clusterhealth.Kind{
	diagnosis.QuorumLost:         clusterhealth.NodeDown,
	diagnosis.QuorumUnreachable:  clusterhealth.NodeDown,
	diagnosis.NodeIsolated:       clusterhealth.NodeDown,
	diagnosis.PartitionOffline:   clusterhealth.Leaderless,
	diagnosis.NoLeader:           clusterhealth.Leaderless,
	diagnosis.ReplicaLagging:     clusterhealth.Lagging,
	diagnosis.BacklogGrowing:     clusterhealth.Lagging,
	diagnosis.RecoveryStalled:    clusterhealth.Lagging,
	diagnosis.OpenTransaction:    clusterhealth.ConsumersBlocked,
	diagnosis.HangingTransaction: clusterhealth.ConsumersBlocked,
	diagnosis.Rebalancing:        clusterhealth.ConsumersBlocked,
}

// maxCausesPerIncident is about the number of causes that a finding names in its evidence. Further
// causes need their own entries.
const maxCausesPerIncident = 5

// groupIncidents returns an incident for each finding, and the causes that no finding describes.
func groupIncidents(
	findings []diagnosis.Finding, causes []clusterhealth.Cause,
) (incidents []incident, undescribed []clusterhealth.Cause) {
	for _, f := range findings {
		incidents = append(incidents, incident{Finding: f})
	}

	for _, cause := range causes {
		i := slices.IndexFunc(incidents, func(in incident) bool { return in.describes(cause) })
		if i >= 0 && len(incidents[i].causes) < maxCausesPerIncident {
			incidents[i].causes = append(incidents[i].causes, cause)
		} else {
			undescribed = append(undescribed, cause)
		}
	}
	return incidents, undescribed
}

func (in incident) describes(cause clusterhealth.Cause) bool {
	sameKind := string(in.Code) == string(cause.Kind) || describedKinds[in.Code] == cause.Kind
	sameNode := len(in.Nodes) == 0 || slices.Contains(in.Nodes, int32(cause.Node))
	return sameKind && sameNode
}

// Harmless reports whether the incident leaves the cluster healthy.
func (in incident) Harmless() bool {
	isHarmful := func(c clusterhealth.Cause) bool { return !c.Harmless() }
	return len(in.causes) > 0 && !slices.ContainsFunc(in.causes, isHarmful)
}

// Groups returns the affected partitions by kind of problem.
func (in incident) Groups() []effectGroup {
	var combined clusterhealth.Cause
	for _, cause := range in.causes {
		if cause.Partition != "" {
			combined.Effects = append(combined.Effects, cause.Problem)
		}
		combined.Effects = append(combined.Effects, cause.Effects...)
	}
	return newRootCause(combined).Groups
}
