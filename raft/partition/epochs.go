package partition

import "sort"

// EpochEnd implements OffsetForLeaderEpoch (KIP-320) like Kafka's LeaderEpochFileCache. It returns
// the largest epoch <= requested that has records, and its end offset. Consumers use the result to
// detect truncation.
//
// epochs lists the epoch start offsets in order, current is the leader's epoch, which may have no
// records, and end is the log end offset.
//
// For an epoch older than all known epochs, it returns that epoch and the first known start offset,
// because those records were trimmed, not truncated. For a negative or future epoch it returns (-1,
// -1), which makes the consumer reset its position.
func EpochEnd(epochs []Epoch, requested, current int32, end int64) (epoch int32, offset int64) {
	switch {
	case requested < 0 || requested > current:
		return -1, -1
	case requested == current:
		return current, end
	}

	i := sort.Search(len(epochs), func(i int) bool { return epochs[i].Epoch > requested })
	if i < len(epochs) {
		end = epochs[i].Start
	}
	if i == 0 {
		return requested, end
	}
	return epochs[i-1].Epoch, end
}

// EpochOf returns the leader epoch at offset, which may be the log end, or -1 if offset precedes
// all known epochs.
func EpochOf(epochs []Epoch, offset int64) int32 {
	i := sort.Search(len(epochs), func(i int) bool { return epochs[i].Start > offset })
	if i == 0 {
		return -1
	}
	return epochs[i-1].Epoch
}
