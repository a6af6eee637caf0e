package metadata

import (
	"maps"
	"slices"
)

// Done reports whether an image says already what a command would have it say, for those that
// administrators send many of at a time: after a time-out they send all of them again.
func (c *Command) Done(i *Image) bool {
	switch {
	case c.AlterReplicas != nil:
		return c.AlterReplicas.done(i)
	case c.AlterConfigs != nil:
		return c.AlterConfigs.done(i)
	case c.AlterGroup != nil:
		before := i.GroupConfigs[c.AlterGroup.Group]
		return maps.Equal(before, (&AlterConfigs{Set: c.AlterGroup.Set, Replace: c.AlterGroup.Replace}).mergeConfigs(before))
	case c.AlterClientMetrics != nil:
		before := i.ClientMetrics[c.AlterClientMetrics.Name]
		return maps.Equal(before, (&AlterConfigs{Set: c.AlterClientMetrics.Set, Replace: c.AlterClientMetrics.Replace}).mergeConfigs(before))
	}
	return false
}

func (c *AlterConfigs) done(i *Image) bool {
	var before map[string]string
	switch {
	case c.Topic != nil && i.ByID[*c.Topic] != nil:
		before = i.ByID[*c.Topic].Configs
	case c.Topic == nil && c.Node != nil:
		before = i.NodeConfigs[*c.Node]
	default:
		return false
	}
	return maps.Equal(before, c.mergeConfigs(before))
}

// done takes no notice of Seen: if the replicas are where they should be, it does not matter who
// has put them there. One that is lost is to be replaced, and to be known as lost if it leaves.
func (c *AlterReplicas) done(i *Image) bool {
	p := i.RaftGroup(c.RaftGroup)
	if p == nil || len(c.Targets) != len(p.Replicas) || c.Wanted > 0 && c.Wanted != p.Wanted {
		return false
	}
	for at, t := range c.Targets {
		if r := p.Replicas[at]; r.Node != t.Node || r.Role != t.Role || i.Lost(r) {
			return false
		}
	}
	return !slices.ContainsFunc(p.Leaving, func(r Replica) bool { return i.Lost(r) && !r.Lost })
}
