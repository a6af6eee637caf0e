package logreader

import "github.com/troupe-mq/troupe/raft/partition"

// ObsoleteIndex returns the index before the first entry with live local records, or 0 if all
// entries up to that index are already reclaimable. It may read from the store.
func (l *Log) ObsoleteIndex() (uint64, error) {
	live := l.src.First
	offset := max(l.LocalStart(), l.src.Cleaned.Upto) // first live record that is not compacted
	retained := l.src.Cleaned.Retained

	switch {
	case offset > 0 && offset < l.HighWatermark:
		beyond := func(h partition.Header) bool { return h.BaseOffset > offset }
		// Usually, the first entry contains the offset.
		h, ok, err := l.headerFrom(l.src.First+1, l.src.LastRecordsIndex)
		if err != nil || !ok || beyond(h) {
			return 0, err
		}

		live, err = l.binarySearchEntries(l.src.First, l.src.LastRecordsIndex, beyond)
		if err != nil {
			return 0, err
		}
		if len(retained) > 0 {
			live = min(live, retained[0].Index)
		}
	case len(retained) > 0:
		live = retained[0].Index
	}

	if live <= l.src.First {
		return 0, nil
	}
	return live - 1, nil
}
