package metadata

// DiffPartitions returns the partitions that only before contains and those that only after
// contains, in no particular order. A changed partition is in both lists. A nil before is empty.
// The images need not be consecutive, and the metadata Raft group is not included.
//
// Images share their unchanged topics and partitions, so comparing pointers finds every change
// without visiting the partitions of other topics. An image that was restored from a snapshot
// shares nothing, so all of its partitions count as changed.
func DiffPartitions(before, after *Image) (removed, added []*Partition) {
	var previous map[string]*Topic
	if before != nil {
		previous = before.Topics
	}

	retained := 0
	for name, t := range after.Topics {
		old := previous[name]
		if old == nil {
			added = append(added, t.Partitions...)
			continue
		}

		retained++
		if old != t {
			removed = appendUnshared(removed, old.Partitions, t.Partitions)
			added = appendUnshared(added, t.Partitions, old.Partitions)
		}
	}

	if retained < len(previous) {
		for name, old := range previous {
			if after.Topics[name] == nil {
				removed = append(removed, old.Partitions...)
			}
		}
	}
	return removed, added
}

// appendUnshared appends the partitions that others does not have at the same index.
func appendUnshared(list, partitions, others []*Partition) []*Partition {
	for i, p := range partitions {
		if i >= len(others) || others[i] != p {
			list = append(list, p)
		}
	}
	return list
}
