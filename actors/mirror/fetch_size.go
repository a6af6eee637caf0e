package mirror

import "time"

const (
	minFetchBytes = 64 << 10
	maxFetchBytes = 8 << 20
	// minBytesPerPartition keeps the fields that each partition adds to a fetch a small part of it.
	minBytesPerPartition = 1 << 10
	// targetTransferTime is long compared with a round trip, so that the link is rarely idle.
	targetTransferTime = time.Second
	// maxFetchGrowth limits the extrapolation from a small response, which buffers can deliver
	// faster than the link. A single partition may fill only a quarter of a response.
	maxFetchGrowth = 8
)

// fetchSizer adapts a fetcher's request size to its share of the link. No record of a
// response is imported before all of it has arrived, so large fetches on a slow link would hold
// memory and leave partitions without progress for minutes. The zero value starts at the minimum.
type fetchSizer struct{ bytes int }

// limit returns the size of the next fetch for the given number of partitions.
func (s *fetchSizer) limit(partitions int) int {
	return min(max(s.bytes, minFetchBytes, partitions*minBytesPerPartition), maxFetchBytes)
}

// observe records a response. transfer excludes the wait for its first byte, which a smaller fetch
// would not shorten.
func (s *fetchSizer) observe(received int, transfer time.Duration) {
	scale := float64(targetTransferTime) / float64(max(transfer, targetTransferTime/maxFetchGrowth))
	estimate := int(scale * float64(received))

	// A quick response can be small because the source has no more records.
	if transfer > targetTransferTime || estimate > s.bytes {
		s.bytes = estimate
	}
}
