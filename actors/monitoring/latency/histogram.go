package latency

import (
	"math/bits"
	"sync/atomic"
)

// Buckets are log-linear. Each value below subBuckets has its own bucket. Each higher power of two
// is divided into subBuckets equal ranges, which limits the relative error to 1/16.
const (
	subBits    = 4
	subBuckets = 1 << subBits
	numBuckets = (64 - subBits) * subBuckets // covers 0 to 2^63-1
)

// Histogram is a lock-free histogram of non-negative values. The zero value is empty. It is safe
// for concurrent use, and methods on a nil Histogram are no-ops.
type Histogram struct {
	sum     atomic.Uint64
	buckets [numBuckets]atomic.Uint64
}

// Record adds a sample. Negative values are recorded as 0.
func (h *Histogram) Record(v int64) {
	if h == nil {
		return
	}
	v = max(v, 0)
	h.sum.Add(uint64(v))
	h.buckets[bucketIndex(uint64(v))].Add(1)
}

// bucketIndex returns the index of the bucket that contains v.
func bucketIndex(v uint64) int {
	if v < subBuckets {
		return int(v)
	}

	// Keep the leading one and the next subBits bits. They lie in [subBuckets, 2*subBuckets), so
	// each additional shift continues where the buckets of the previous power of two end.
	shift := bits.Len64(v) - 1 - subBits
	return shift<<subBits + int(v>>shift)
}

// bucketUpperBound returns the inclusive upper bound of a bucket.
func bucketUpperBound(bucket int) int64 {
	if bucket < 2*subBuckets {
		return int64(bucket)
	}

	// This reverses bucketIndex.
	shift := bucket>>subBits - 1
	leadingBits := uint64(bucket&(subBuckets-1) | subBuckets)
	nextBucketStart := int64(leadingBits+1) << shift
	return nextBucketStart - 1
}

// Read returns a snapshot, which may or may not include concurrently recorded values.
func (h *Histogram) Read() Counts {
	var c Counts
	if h == nil {
		return c
	}

	for i := range h.buckets {
		if n := h.buckets[i].Load(); n > 0 {
			c.Buckets = append(c.Buckets, Bucket{UpperBound: bucketUpperBound(i), Count: n})
			c.Count += n
		}
	}
	c.Sum = h.sum.Load()
	return c
}
