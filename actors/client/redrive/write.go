package redrive

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// pendingRecord is a record to republish and the position of its dead-letter record.
type pendingRecord struct {
	source Position
	record *kgo.Record
}

// Records per flush and per progress commit. Their sum bounds the duplicates after a crash.
const maxBufferedRecords, recordsPerCommit = 100, 400

// bufferRecord queues record subject to the rate limit, flushing first if necessary. It returns
// false if the record remains unprocessed.
func (r *execution) bufferRecord(ctx context.Context, deadLetter Position, record *kgo.Record) bool {
	lookupCtx, cancel := context.WithTimeout(ctx, r.Timeout)
	to, err := r.lookupTopic(lookupCtx, record.Topic)
	if cancel(); err == nil && len(to.leaders) == 0 {
		err = ErrNoTopic
	}
	if err != nil {
		r.failPartition(ctx, Failure{deadLetter, record.Topic, err})
		return false
	}
	record.Partition %= int32(len(to.leaders))
	if (time.Now().Before(r.nextSend) || !r.fitsInBuffer(record)) && !r.flush(ctx, deadLetter) ||
		r.waitForRateLimit(ctx) != nil {
		return false
	}
	r.buffered = append(r.buffered, pendingRecord{deadLetter, record})
	return true
}

// fitsInBuffer reports whether record can be sent with the buffered records. Topics are never
// mixed, so a rejection by one topic prevents later writes to another.
func (r *execution) fitsInBuffer(record *kgo.Record) bool {
	bytes := 0
	for _, s := range r.buffered {
		bytes += sizeOf(s.record)
	}
	limit := maxBufferedRecords
	if r.Rate > 0 {
		limit = min(limit, r.Rate/int(time.Second/maxCatchUp))
	}
	return len(r.buffered) == 0 ||
		r.probed[r.buffered[0].source.Partition] && len(r.buffered) < limit && bytes < maxBufferedBytes &&
			r.buffered[0].record.Topic == record.Topic
}

// maxCatchUp limits the lost time that the rate limiter recovers. It covers a write, but not a long
// scan.
const maxCatchUp = 100 * time.Millisecond

// waitForRateLimit blocks until the next record may be sent.
func (r *execution) waitForRateLimit(ctx context.Context) error {
	if r.Rate <= 0 {
		return ctx.Err()
	}
	now := time.Now()
	if r.nextSend.IsZero() {
		r.nextSend = now
	}
	lag := min(now.Sub(r.nextSend), maxCatchUp)
	r.nextSend = now.Add(time.Second/time.Duration(r.Rate) - lag)
	return sleep(ctx, -lag)
}

// flush writes the buffered records, which all precede before, and periodically commits progress.
// It returns false if the partition has failed.
func (r *execution) flush(ctx context.Context, before Position) bool {
	buffered := r.buffered
	if r.buffered = nil; r.hasFailed(before.Partition) {
		return false
	}
	if failure := r.produceWithRetry(ctx, buffered); failure != nil {
		r.out.Next[before.Partition], r.out.Failures = failure.Offset, append(r.out.Failures, *failure)
		return false
	}
	r.out.Next[before.Partition] = before.Offset
	if r.onProgress != nil && len(buffered) > 0 {
		r.onProgress(r.snapshotResult())
	}
	if len(buffered) > 0 && !r.probed[before.Partition] {
		r.probed[before.Partition] = true
	} else if r.out.Written-r.writtenAtCommit < recordsPerCommit {
		return true
	}
	err := r.commitOffsets(ctx)
	if r.commitFailed = err != nil; r.commitFailed {
		r.out.Failures = append(r.out.Failures, Failure{Position: before, Err: err})
	}
	return err == nil
}

// produceWithRetry writes the records and returns the first failure, or nil. It retries rejected
// records individually, because one invalid record or the total size can fail an entire batch.
func (r *execution) produceWithRetry(ctx context.Context, all []pendingRecord) (first *Failure) {
	for i, err := range r.produce(ctx, all) {
		if first == nil && isPermanent(err) && len(all) > 1 {
			err = r.produce(ctx, all[i:i+1])[0]
		}
		if err == nil {
			r.out.Written, r.out.Last = r.out.Written+1, positionOf(all[i].record)
		} else if first == nil {
			first = &Failure{all[i].source, all[i].record.Topic, err}
		}
	}
	return first
}

// produce sends the records and returns an error per record. It ignores cancellation of ctx.
func (r *execution) produce(ctx context.Context, all []pendingRecord) []error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.Timeout)
	defer cancel()
	type produceResult struct {
		index int
		err   error
	}
	errs, results := make([]error, len(all)), make(chan produceResult, len(all))
	for i, s := range all {
		// A retried record still has the previous attempt's context.
		errs[i], s.record.Context = context.DeadlineExceeded, ctx
		r.Kafka.Produce(ctx, s.record, func(_ *kgo.Record, err error) { results <- produceResult{i, err} })
	}
	for range all {
		select {
		case a := <-results:
			errs[a.index] = a.err
		case <-ctx.Done(): // the client never abandons records that may have been written
			return errs
		}
	}
	return errs
}
