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

// maxFruitlessReads limits the log reads of a fetch that find no deliverable records.
const maxFruitlessReads = 16

// fetchProgress is the state of a fetch between its log reads.
type fetchProgress struct {
	out       FetchResult
	throttle  sharedelivery.Fetch
	next      int64 // first offset that the fetch has not examined
	bytesRead int
	// scanBytes is the size of the next read if the last one found no deliverable records, or else 0.
	scanBytes int
}

func (r *FetchRequest) run(now int64, p *actor) {
	view := p.target.Replica.View()
	if oldest := p.delivery.Progress().Oldest; oldest < view.LogStart {
		p.target.Replica.CountFetchOfDeleted(time.UnixMilli(now), view.LogStart-oldest)
	}
	p.delivery.Trim(view.LogStart)
	p.traces.trim(view.LogStart)

	f := &fetchProgress{throttle: sharedelivery.Fetch{Member: r.Member}}
	for fruitless := 0; ; {
		before := len(f.out.Acquired)
		more, err := r.readAndAcquire(now, p, view, f)
		if err != nil && before == 0 { // Otherwise, the next fetch reports the error.
			r.fail(err)
			return
		}
		if !more || (len(f.out.Acquired) > 0 && f.bytesRead >= r.MaxBytes) {
			break
		}
		if len(f.out.Acquired) > before {
			f.scanBytes = 0
			continue
		}

		// The length of a range of aborted or delayed records is unknown.
		f.scanBytes = min(max(2*f.scanBytes, seekBytes), r.MaxBytes)
		fruitless++
		if fruitless == maxFruitlessReads {
			p.wakeWaiters = true // the next fetch continues the scan
			break
		}
	}

	p.traces.onAcquired(now, r, view, &f.out)
	p.confirmAndDeliver(r, f.out)
}

// planRead returns the offset and the limits of the fetch's next read, or false if it needs none.
func (r *FetchRequest) planRead(p *actor, view *replica.View, f *fetchProgress) (int64, logreader.Limits, bool) {
	end := view.HighWatermark
	if r.ReadCommitted {
		end = view.LastStable
	}
	first, upto := p.delivery.NextRange(f.next, end, r.remainingRecords(&f.out), seekBytes/p.sizes.bytesPerOffset())

	limits := logreader.Limits{
		MaxBytes: r.MaxBytes, WantBytes: f.scanBytes, MinOne: true, Upto: end, Class: iosched.Fetch,
	}
	if f.scanBytes == 0 {
		limits.WantBytes = int(min(p.sizes.readBytes(upto-first), int64(max(maxFirstReadBytes, f.bytesRead))))
	}
	return first, limits, first < upto
}

// readAndAcquire reads from the next available offset and adds acquired records to f. It reports
// whether the fetch may acquire more.
func (r *FetchRequest) readAndAcquire(
	now int64, p *actor, view *replica.View, f *fetchProgress,
) (bool, *protocol.Error) {
	next, limits, ok := r.planRead(p, view, f)
	if !ok {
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
	f.bytesRead += p.sizes.observe(chunks)

	for _, c := range chunks {
		for rest := []byte(c); len(rest) > 0; {
			b, after, whole := batch.Next(rest)
			exceedsLimit := len(f.out.Records) > 0 && len(f.out.Records)+len(b) > r.MaxBytes
			if !whole || exceedsLimit {
				return false, nil
			}

			if !r.acquireFromBatch(now, p.delivery, &f.throttle, b, next, aborted, &f.out) {
				// Another scan of b could add it to the response twice.
				return len(f.out.Acquired) == 0, nil
			}
			next = b.NextOffset()
			f.next = next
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
