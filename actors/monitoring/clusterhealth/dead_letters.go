package clusterhealth

import (
	"fmt"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

// FailingGroup is a share group that cannot write the dead letters of a partition.
type FailingGroup struct {
	Name string
	Err  error
}

// maxFailingGroups limits the groups in one problem, because clients can create any number of them.
const maxFailingGroups = 5

// omittedGroupsSuffix ends a reason that does not name every group.
const omittedGroupsSuffix = " not listed"

func failingGroupPrefix(name string) string {
	return fmt.Sprintf("share group %.200q cannot write dead letters: ", name)
}

// DescribeFailingGroups returns the reason of a partition's DeadLettersFailing problem.
func DescribeFailingGroups(groups []FailingGroup) string {
	var parts []string
	for _, g := range groups[:min(len(groups), maxFailingGroups)] {
		parts = append(parts, failingGroupPrefix(g.Name)+g.Err.Error())
	}
	if omitted := len(groups) - len(parts); omitted > 0 {
		parts = append(parts, diagnosis.Count(omitted, "more failing group")+omittedGroupsSuffix)
	}
	return strings.Join(parts, "; ")
}

// AddDeadLetterEvidence adds the DeadLettersFailing problems that concern a share group to g.
func AddDeadLetterEvidence(g *diagnosis.Group, problems []Problem) {
	if !g.Share {
		return
	}

	finding := Problem{Kind: DeadLettersFailing}.finding()
	for _, p := range problems {
		if p.Kind != DeadLettersFailing {
			continue
		}

		i := slices.IndexFunc(g.Partitions, func(o diagnosis.PartitionOffsets) bool { return o.String() == p.Partition })
		if i < 0 {
			continue
		}

		evidence := p.describe()
		switch {
		case strings.Contains(p.Reason, failingGroupPrefix(g.Name)):
			g.Partitions[i].HasReportedCause = true
		case strings.HasSuffix(p.Reason, omittedGroupsSuffix) && g.Partitions[i].Lag > 0:
			// The members are still diagnosed, because the group may be unaffected.
			evidence += ", which may include this group"
		default:
			continue
		}
		if len(finding.Evidence) < maxEvidenceLines {
			finding.Evidence = append(finding.Evidence, evidence)
		}
	}

	if finding.Evidence != nil {
		g.Reported = append(g.Reported, finding)
	}
}
