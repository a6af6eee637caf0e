package telemetry

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/protocol"
)

// maxGroupLabels limits the cardinality of the group label, because clients control the number and
// names of groups.
const maxGroupLabels = 1000

// otherGroups is the label that aggregates all groups beyond maxGroupLabels.
const otherGroups = "(others)"

// limitGroups merges groups that have the same sanitized label, and merges groups beyond
// maxGroupLabels into otherGroups. Groups with members have priority, followed by groups with
// offsets.
func limitGroups(all []node.GroupStats) []node.GroupStats {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b node.GroupStats) int {
		return cmp.Or(ordering.TrueFirst(a.Members > 0, b.Members > 0),
			ordering.TrueFirst(len(a.Lags) > 0, len(b.Lags) > 0), cmp.Compare(a.Group, b.Group))
	})

	var merged []node.GroupStats
	indexByLabel := make(map[string]int)
	for _, g := range sorted {
		label := protocol.SanitizeLabel(g.Group)
		if _, known := indexByLabel[label]; !known && len(indexByLabel) >= maxGroupLabels {
			label = otherGroups
		}

		i, known := indexByLabel[label]
		if !known {
			indexByLabel[label] = len(merged)
			g.Group = label
			g.Lags = slices.Clip(g.Lags) // Appending must not modify the shared sample.
			merged = append(merged, g)
			continue
		}

		merged[i].Members += g.Members
		merged[i].Epoch = max(merged[i].Epoch, g.Epoch)
		merged[i].Age = max(merged[i].Age, g.Age)
		merged[i].SampleAge = max(merged[i].SampleAge, g.SampleAge)
		merged[i].Partitions += g.Partitions
		merged[i].Lags = append(merged[i].Lags, g.Lags...)
	}
	return merged
}

// limitShareGroups is like limitGroups for share groups. Groups with the oldest pending records
// have priority.
func limitShareGroups(all []sharepartition.GroupStats) (merged []sharepartition.GroupStats) {
	sorted := slices.SortedFunc(slices.Values(all), func(a, b sharepartition.GroupStats) int {
		return cmp.Or(-cmp.Compare(a.Oldest, b.Oldest), cmp.Compare(a.Group, b.Group))
	})

	indexByLabel := make(map[string]int)
	for _, g := range sorted {
		label := protocol.SanitizeLabel(g.Group)
		if _, known := indexByLabel[label]; !known && len(indexByLabel) >= maxGroupLabels {
			label = otherGroups
		}

		if i, known := indexByLabel[label]; known {
			merged[i].Locked += g.Locked
			continue // the first group already has the maximum age
		}

		indexByLabel[label] = len(merged)
		g.Group = label
		merged = append(merged, g)
	}
	return merged
}
