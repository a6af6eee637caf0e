package sharedelivery

import "math"

const (
	// minThrottledCount is the lowest delivery count at which redelivery is throttled.
	minThrottledCount = 2
	// unthrottled is the fetch limit of records that are not close to the delivery limit.
	unthrottled = math.MaxInt64
)

// fetchLimit returns the maximum number of records in a fetch that includes records of r.
//
// A record that crashes its consumer also uses up the delivery attempts of all records fetched with
// it. As in Kafka's SharePartition, the batch size therefore halves with every attempt once half of
// the attempts are used, and each record is delivered alone on its final attempt.
func (c Config) fetchLimit(r *run) int64 {
	threshold := max(minThrottledCount, (c.MaxDeliveries+1)/2)
	switch {
	case r.Count < threshold:
		return unthrottled
	case r.Count >= c.MaxDeliveries-1:
		return 1
	}

	halvings := r.Count - threshold + 1
	return max(1, r.batchSize>>halvings)
}

// Fetch tracks the records that one ShareFetch request acquires from one partition. The caller
// passes the same Fetch to Acquire for each log batch, so that throttling applies across batches.
type Fetch struct {
	Member string // ID of the member that acquires the records

	acquired int64 // number of records acquired so far
	limit    int64 // maximum for acquired; valid once acquired > 0
}

// Full reports whether throttling prevents the fetch from acquiring more records.
func (f *Fetch) Full() bool { return f.acquired > 0 && f.acquired >= f.limit }

// admit applies the fetch limit of the next available run and reports whether the fetch may acquire
// records from that run. Throttled and unthrottled records never share a fetch.
func (f *Fetch) admit(limit int64) bool {
	switch {
	case f.acquired == 0:
		f.limit = limit
	case (limit == unthrottled) != (f.limit == unthrottled):
		f.limit = f.acquired
	default:
		f.limit = min(f.limit, limit)
	}
	return !f.Full()
}
