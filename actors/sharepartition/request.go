package sharepartition

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Settings is the group configuration at the time of a request.
type Settings struct {
	sharedelivery.Config
	// Earliest starts a new group at the log start offset, and Lookback at the first record within
	// that duration. The default is the high watermark.
	Earliest      bool
	Lookback      time.Duration
	ReadCommitted bool // use read_committed isolation
}

// FetchRequest acquires records for a member.
type FetchRequest struct {
	Member string
	Settings
	MaxBytes   int // batch size limit; the first batch may exceed it
	MaxRecords int64
	// Aligned allows exceeding MaxRecords to deliver the last batch in full.
	Aligned bool
	// OnAcquired, if set, receives a non-empty result before leadership is confirmed and Done is
	// called. It must not block or expose the result to the member.
	OnAcquired func(FetchResult)
	// Done is called once. It must not block.
	Done func(FetchResult)

	arrival
}

// FetchResult holds the records acquired by a fetch, if any.
type FetchResult struct {
	Err      *protocol.Error
	Records  []byte // complete batches that contain the acquired records
	Acquired []sharedelivery.Batch
	Traced   []tracing.Span // spans of traced records; the responder sets their start time
}

// AckRequest acknowledges records that a member holds.
type AckRequest struct {
	Member string
	Settings
	Acks []sharedelivery.AckBatch
	// Done is called once. It must not block.
	Done func(*protocol.Error)

	arrival
}

func (r *FetchRequest) settings() Settings { return r.Settings }

// fail completes the fetch without records. Transient errors become an empty result, because
// clients treat errors that Kafka does not return here as fatal.
func (r *FetchRequest) fail(err *protocol.Error) {
	switch err.Kafka {
	case kerr.CoordinatorNotAvailable, kerr.OffsetNotAvailable, kerr.OffsetOutOfRange:
		err = nil
	}
	r.Done(FetchResult{Err: err})
}

// OnUndelivered implements actors.Request.
func (r *FetchRequest) OnUndelivered() { r.fail(errNotLeader) }

// onNotReady completes the fetch immediately, because the member's locks on other partitions would
// expire while it waited. Watch signals when records are available.
func (r *FetchRequest) onNotReady(p *actor) {
	err := p.loadErr
	p.loadErr = nil
	if err != nil {
		r.fail(err)
		return
	}
	r.Done(FetchResult{})
}

func (r *AckRequest) settings() Settings       { return r.Settings }
func (r *AckRequest) fail(err *protocol.Error) { r.Done(err) }

// OnUndelivered implements actors.Request.
func (r *AckRequest) OnUndelivered() { r.fail(errNotLeader) }

// onNotReady queues the request, because the member needs a definite result.
func (r *AckRequest) onNotReady(p *actor) { p.queuedAcks = append(p.queuedAcks, r) }

func (r *AckRequest) run(now int64, p *actor) {
	if err := p.delivery.Acknowledge(now, r.Member, r.Acks); err != nil {
		r.fail(&protocol.Error{Kafka: err})
		return
	}

	p.traces.onAcknowledged(now, r)
	p.confirmRenewal(r)
	p.wakeWaiters = true
	p.unsaved = append(p.unsaved, r.Done)
}

// maxReadsPerFetch limits the log reads of a fetch that finds no deliverable records.
const maxReadsPerFetch = 16

func (r *FetchRequest) run(now int64, p *actor) {
	view := p.target.Replica.View()
	p.delivery.Trim(view.LogStart)
	p.traces.trim(view.LogStart)

	var out FetchResult
	for range maxReadsPerFetch {
		more, err := r.readAndAcquire(now, p, view, &out)
		if err != nil {
			r.fail(err)
			return
		}
		if !more || len(out.Acquired) > 0 {
			p.traces.onAcquired(now, r, view, &out)
			p.confirmAndDeliver(r, out)
			return
		}
	}

	p.wakeWaiters = true // the next fetch continues the scan
	r.Done(out)
}

// readAndAcquire reads from the next available offset and adds acquired records to out. It reports
// whether more records may follow.
func (r *FetchRequest) readAndAcquire(
	now int64, p *actor, view *replica.View, out *FetchResult,
) (bool, *protocol.Error) {
	limits := logreader.Limits{MaxBytes: r.MaxBytes, MinOne: true, Upto: view.HighWatermark, Class: iosched.Fetch}
	if r.ReadCommitted {
		limits.Upto = view.LastStable
	}
	next, ok := p.delivery.Next()
	if !ok || next >= limits.Upto {
		return false, nil
	}

	var chunks []logreader.Chunk
	var aborted []partition.Aborted
	var err error
	if r.ReadCommitted {
		chunks, aborted, err = view.ReadCommitted(next, limits)
	} else {
		chunks, err = view.Read(next, limits)
	}
	if logreader.IsPending(err) {
		return false, nil // The replica notifies the actor when the records are loaded.
	}
	if err != nil {
		return false, protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)), "%v", err)
	}

	fetch := &sharedelivery.Fetch{Member: r.Member}
	for _, c := range chunks {
		for rest := []byte(c); len(rest) > 0; {
			b, after, whole := batch.Next(rest)
			if !whole {
				return false, nil
			}

			proceed := r.acquireFromBatch(now, p.delivery, fetch, b, next, aborted, out)
			if !proceed {
				return r.remainingRecords(out) > 0, nil
			}
			next = b.NextOffset()
			rest = after
		}
	}
	return len(chunks) > 0, nil
}

// remainingRecords returns the number of records that the fetch may still acquire.
func (r *FetchRequest) remainingRecords(out *FetchResult) int64 {
	remaining := r.MaxRecords
	for _, a := range out.Acquired {
		remaining -= a.Last - a.First + 1
	}
	return remaining
}

// acquireFromBatch acquires the available records of b starting at offset from. It returns false if
// the fetch is full or b needs another scan.
func (r *FetchRequest) acquireFromBatch(
	now int64, delivery *sharedelivery.Partition, fetch *sharedelivery.Fetch,
	b batch.Batch, from int64, aborted []partition.Aborted, out *FetchResult,
) bool {
	if b.BaseOffset() > from { // log compaction removed the offsets in between
		delivery.Skip(from, b.BaseOffset()-1)
		from = b.BaseOffset()
	}
	if b.Control() || b.Count() == 0 || wasAborted(b, aborted) {
		delivery.Skip(from, b.LastOffset())
		return true
	}

	upto := scanDeliveryTimes(now, delivery, b, from)
	remaining := r.remainingRecords(out)
	if remaining <= 0 {
		return false
	}
	if r.Aligned {
		remaining = max(remaining, b.LastOffset()-from+1)
	}

	acquired := delivery.Acquire(now, fetch, from, upto-1, remaining)
	if len(acquired) > 0 {
		out.Records = append(out.Records, b...)
		out.Acquired = append(out.Acquired, acquired...)
	}
	return upto == b.NextOffset() && !fetch.Full()
}

func wasAborted(b batch.Batch, aborted []partition.Aborted) bool {
	return b.Transactional() && slices.ContainsFunc(aborted, func(a partition.Aborted) bool {
		return a.ProducerID == b.ProducerID() && a.First <= b.BaseOffset() && b.BaseOffset() < a.Last
	})
}
