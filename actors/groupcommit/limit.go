package groupcommit

import "time"

const (
	// bulkCommitTarget is the intended duration of a bulk commit while the small lane is in use.
	bulkCommitTarget = 35 * time.Millisecond
	// minSyncsPerTarget extends the target on a disk with slow syncs, where short commits would
	// leave little time to transfer data.
	minSyncsPerTarget = 10
	// limitedCommits is the number of bulk commits that are limited after a small commit. They take
	// about a second, which covers a quiet Raft group's passage through the bulk lane.
	limitedCommits = 32
	// minLimitFactor is the lowest limit as a multiple of Queue.BulkBytes. Smaller groups might
	// not bypass the WAL, and would be written twice.
	minLimitFactor = 32
)

// bulkLimiter keeps bulk commits short while the small lane is in use, because small writes wait
// behind them in the disk's queue. The zero value imposes no limit.
//
// The right size depends on the bandwidth of the disk, so the limit is a duration. The limiter
// converts it to bytes with a moving average of the recent bulk commits. Once the small lane has
// been quiet for limitedCommits, bulk commits return to their full size, which needs fewer syncs.
type bulkLimiter struct {
	remaining   int           // bulk commits that are still limited
	targetBytes int64         // estimate of the data that the disk commits in the target duration
	syncTime    time.Duration // of the fastest recent small commit
}

// limit returns the maximum entry data of the next bulk commit. It never exceeds maxBytes.
func (b *bulkLimiter) limit(minBytes, maxBytes int64) int64 {
	if b.remaining == 0 {
		return maxBytes
	}
	return min(max(b.targetBytes, minBytes), maxBytes)
}

// recordCommit records a commit of the given bytes of entry data.
func (b *bulkLimiter) recordCommit(l Lane, bytes int64, took time.Duration) {
	// Bulk Raft groups also use the small lane, for hard states that no producer waits for.
	if bytes == 0 || took <= 0 {
		return
	}

	if l == SmallLane {
		b.remaining = limitedCommits

		// The minimum excludes waits for bulk I/O. It rises slowly, in case the disk slows down.
		b.syncTime += b.syncTime / 256
		if b.syncTime == 0 || took < b.syncTime {
			b.syncTime = took
		}
		return
	}

	b.remaining = max(b.remaining-1, 0)

	// A short commit of little data mostly measures the sync, and would understate the bandwidth.
	target := max(bulkCommitTarget, minSyncsPerTarget*b.syncTime)
	isMostlySync := bytes < b.targetBytes/2 && took < target
	if isMostlySync {
		return
	}

	estimate := int64(float64(bytes) * float64(target) / float64(took))
	b.targetBytes += (estimate - b.targetBytes) / 4
}
