package metadata

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// LeaderRacks lists the racks in which a topic's partitions should have their leaders. The
// racks are equally preferred, and an empty list means no preference.
//
// The preferred leader remains the first replica of the assignment. The supervisor applies the
// racks by reordering assignments (ADR 5).
type LeaderRacks []string

// Contains reports whether n is in one of the racks. n is nil for a node that is not registered.
func (r LeaderRacks) Contains(n *Node) bool { return n != nil && slices.Contains(r, n.Rack) }

// LeaderRacks returns the preferred leader racks of a topic with the given overrides. For nil, it
// returns the cluster's default.
func (i *Image) LeaderRacks(overrides map[string]string) LeaderRacks {
	if v, ok := configdef.Topic(configdef.TopicLeaderRacks).Stored(overrides); ok {
		return v.List()
	}
	return i.nodeSetting(DefaultNode, configdef.DefaultLeaderRacks).List()
}

// LeaderRacksOf returns the preferred leader racks of p's topic. The metadata Raft group has none.
func (i *Image) LeaderRacksOf(p *Partition) LeaderRacks {
	if p == nil || p.RaftGroup == MetaRaftGroup {
		return nil
	}
	return i.LeaderRacks(i.Topics[p.Topic].Configs)
}

// Racks returns the sorted racks of the registered nodes.
func (i *Image) Racks() (racks []string) {
	for _, n := range i.Nodes {
		if n.Rack != "" {
			racks = append(racks, n.Rack)
		}
	}

	slices.Sort(racks)
	return slices.Compact(racks)
}

// CheckLeaderRacks returns INVALID_CONFIG if a change of the named setting adds a rack that has no
// node, which is usually misspelled. A rack that has lost its nodes may remain in the list, because
// some clients resubmit all settings with every change.
func (i *Image) CheckLeaderRacks(setting, before, after string) *protocol.Error {
	known := i.Racks()
	retained := configdef.List(before)
	for _, rack := range configdef.List(after) {
		if slices.Contains(known, rack) || slices.Contains(retained, rack) {
			continue
		}

		remedy := "use one of " + strings.Join(known, ", ")
		if len(known) == 0 {
			remedy = "set broker.rack on the nodes first"
		}
		return protocol.Errorf(kerr.InvalidConfig, "cannot set %s: no node is in rack %q; %s", setting, rack, remedy)
	}
	return nil
}
