package logreader

import (
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// maxExpiryScanBytes limits the scan that follows the binary search. The scan is long only if a deleted record had a
// newer timestamp than the cutoff.
const maxExpiryScanBytes = 16 << 20

// FindExpired returns the prefix of a planned range whose batches are older than its cutoff. The prefix may be empty,
// and is incomplete if the scan reaches its limit. FindExpired blocks on store reads and returns their errors.
func (l *Log) FindExpired(plan partition.ExpiryRange) (partition.ExpiryRange, error) {
	expired, err := l.scanExpired(plan)
	if newest := l.newerLogForRetry(err); newest != nil {
		return newest.WithClass(l.class).FindExpired(plan)
	}
	return expired, err
}

func (l *Log) scanExpired(plan partition.ExpiryRange) (partition.ExpiryRange, error) {
	if l.src.Replica == 0 || l.LocalStart() > l.LogStart {
		return partition.ExpiryRange{}, nil
	}

	// The entry headers omit the timestamps of transaction markers, so a marker can be deleted as
	// soon as all records before it have expired.
	at, err := l.seekTimestamp(plan.Cutoff)
	if err != nil {
		return partition.ExpiryRange{}, err
	}

	// The offsets in a compaction gap have an unknown age, so the scan must include the last batch before the gap.
	at.compacted = max(0, at.compacted-1)
	end := plan.From
	scanned := 0

	err = l.scanBatches(at, nil, func(b batch.Batch) (bool, error) {
		if b.BaseOffset() > l.src.Cleaned.Upto {
			end = max(end, b.BaseOffset())
		}
		if b.NextOffset() > plan.From && b.MaxTimestamp() >= plan.Cutoff {
			return false, nil
		}

		end = max(end, b.NextOffset())
		scanned += len(b)
		return end < plan.To && scanned < maxExpiryScanBytes, nil
	})

	plan.To = min(plan.To, end)
	return plan, err
}
