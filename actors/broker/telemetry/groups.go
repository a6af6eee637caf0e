package telemetry

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
)

// groupsShown is how many groups have series of their own. Clients choose how many groups there are
// and what they are called; a receiver of metrics has to remember every name.
const groupsShown = 1000

// otherGroups is the label of all groups that have none of their own.
const otherGroups = "(others)"

// shownGroups returns the groups as they are shown, by distinct labels: those with members first,
// then those with offsets; what is beyond the bound is one group, and so are those that look the
// same.
func shownGroups(all []node.GroupStats) []node.GroupStats {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b node.GroupStats) int {
		return cmp.Or(first(a.Members > 0, b.Members > 0), first(len(a.Lags) > 0, len(b.Lags) > 0), cmp.Compare(a.Group, b.Group))
	})
	var shown []node.GroupStats
	at := make(map[string]int)
	for _, g := range sorted {
		label := protocol.Label(g.Group)
		if _, known := at[label]; !known && len(at) >= groupsShown {
			label = otherGroups
		}
		i, known := at[label]
		if !known {
			at[label] = len(shown)
			g.Group = label
			shown = append(shown, g)
			continue
		}
		shown[i].Members += g.Members
		shown[i].Epoch, shown[i].Age = max(shown[i].Epoch, g.Epoch), max(shown[i].Age, g.Age)
		shown[i].Lags = slices.Concat(shown[i].Lags, g.Lags)
	}
	return shown
}

// shownShares returns share groups as they are shown: what is beyond the bound is one.
func shownShares(all []sharepartition.GroupReading) (shown []sharepartition.GroupReading) {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b sharepartition.GroupReading) int {
		return cmp.Or(-cmp.Compare(a.Oldest, b.Oldest), cmp.Compare(a.Group, b.Group))
	})
	at := make(map[string]int)
	for _, g := range sorted {
		label := protocol.Label(g.Group)
		if _, known := at[label]; !known && len(at) >= groupsShown {
			label = otherGroups
		}
		if i, known := at[label]; known {
			shown[i].Locked += g.Locked
			continue // the oldest came first
		}
		at[label], g.Group = len(shown), label
		shown = append(shown, g)
	}
	return shown
}

// first compares two so that what is true comes first.
func first(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
