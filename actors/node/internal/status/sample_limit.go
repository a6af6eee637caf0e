package status

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// partitionLagBytes is the size of a PartitionLag.
const partitionLagBytes = 136

// limitSample removes the offsets of the listed groups whose lags do not fit in maxBytes, and
// returns their partition counts by group. Zero means no limit.
//
// Groups with members have priority, followed by the groups of the previous sample, so that
// abandoned groups do not hide the lag of a consumer that has just failed. Smaller groups are next.
func limitSample(listings []groupListing, previous groupsByCoordinator, maxBytes int64) (omitted map[string]int) {
	if maxBytes == 0 {
		return nil
	}

	var active, sampled, idle []*offsets.GroupStats
	for _, l := range listings {
		for i := range l.groups {
			switch g := &l.groups[i]; {
			case g.Members > 0:
				active = append(active, g)
			case len(previous.find(l.partition, g.Group).Lags) > 0:
				sampled = append(sampled, g)
			default:
				idle = append(idle, g)
			}
		}
	}

	omitted = map[string]int{}
	for _, groups := range [][]*offsets.GroupStats{active, sampled, idle} {
		slices.SortFunc(groups, func(a, b *offsets.GroupStats) int {
			return cmp.Or(cmp.Compare(len(a.Offsets), len(b.Offsets)), cmp.Compare(a.Group, b.Group))
		})
		for _, g := range groups {
			if size := partitionLagBytes * int64(len(g.Offsets)); size <= maxBytes {
				maxBytes -= size
			} else {
				omitted[g.Group] = len(g.Offsets)
				g.Offsets = nil
			}
		}
	}
	return omitted
}
