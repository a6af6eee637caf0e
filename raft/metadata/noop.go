package metadata

import (
	"maps"
	"slices"
)

// IsNoop reports whether the image already reflects the command. It covers only the command types
// that admin clients send in bulk and retry in full after a timeout.
func (c *Command) IsNoop(i *Image) bool {
	switch {
	case c.AlterReplicas != nil:
		return c.AlterReplicas.isNoop(i)
	case c.AlterConfigs != nil:
		return c.AlterConfigs.isNoop(i)
	case c.AlterGroup != nil:
		before := i.GroupConfigs[c.AlterGroup.Group]
		return maps.Equal(before, MergeConfigs(before, c.AlterGroup.Set, c.AlterGroup.Replace))
	case c.AlterClientMetrics != nil:
		before := i.ClientMetrics[c.AlterClientMetrics.Name]
		return maps.Equal(before, MergeConfigs(before, c.AlterClientMetrics.Set, c.AlterClientMetrics.Replace))
	}
	return false
}

func (c *AlterConfigs) isNoop(i *Image) bool {
	var before map[string]string
	switch {
	case c.Topic != nil && i.ByID[*c.Topic] != nil:
		before = i.ByID[*c.Topic].Configs
	case c.Topic == nil && c.Node != nil:
		before = i.NodeConfigs[*c.Node]
	default:
		return false
	}
	return maps.Equal(before, MergeConfigs(before, c.Set, c.Replace))
}

// isNoop ignores ExpectedReplicas, because only the resulting placement matters. It returns false
// if a lost replica must still be replaced or marked as lost.
func (a *AlterReplicas) isNoop(i *Image) bool {
	p := i.RaftGroup(a.RaftGroup)
	if p == nil || len(a.Targets) != len(p.Replicas) {
		return false
	}

	changesTargetVoters := a.TargetVoters > 0 && a.TargetVoters != p.TargetVoters
	pins := a.Pin && !p.Pinned
	if changesTargetVoters || pins || a.nextMove(p) != p.Move {
		return false
	}

	for at, t := range a.Targets {
		if r := p.Replicas[at]; r.Node != t.Node || r.Role != t.Role || i.IsReplicaLost(r) {
			return false
		}
	}

	return !slices.ContainsFunc(p.Leaving, func(r Replica) bool { return i.IsReplicaLost(r) && !r.Lost })
}
