package console

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// What a page reads of a topic is bounded, whatever it looks for: so many bytes and so long.
const (
	budgetBytes = 32 << 20
	budgetTime  = 3 * time.Second
)

// A step through a partition takes about so many bytes, and at most so many offsets. The first one
// is a single batch: it is not known yet how large records are.
const (
	stepBytes   = 512 << 10
	stepOffsets = 20_000
)

// shownHeaders is how many headers of a record are looked at.
const shownHeaders = 100

// reader goes through partitions of a topic, towards the past or the future, and keeps what
// matches.
type reader struct {
	raw     *kgo.Client
	id      kadm.TopicID
	back    bool                    // from the newest on
	matches func(batch.Record) bool // nil: all do
	sizes   displayOptions          // how much is kept of each
	brief   bool                    // the first batch of each partition will do
	opening chan struct{}           // a place for each batch that may be inflated at a time

	until          time.Time
	bytes, records atomic.Int64 // read so far
}

// reader makes one that may read for budgetTime.
func (c *Console) reader(client *asker, d kadm.TopicDetail) *reader {
	return &reader{raw: client.raw, id: d.ID, opening: c.decompressSlots, until: time.Now().Add(budgetTime)}
}

func (r *reader) spent() bool { return r.bytes.Load() >= budgetBytes || time.Now().After(r.until) }

// cursor is how far a reader has come in a partition.
type cursor struct {
	kadm.PartitionDetail
	logStats
	next    int64       // what is still to be read begins here; towards the past, it ends here
	held    []*message  // matched, and is not on the page yet: the next one first
	step    int64       // offsets
	size    int64       // bytes an offset, about
	markers []txnMarker // of transactions, in no order
	edge    bool        // all from some offset up to the end of the log has been read
	err     error
}

func (c *cursor) done(back bool) bool { return c.err != nil || c.left(back) == 0 }

// left is how many offsets have not been looked at.
func (c *cursor) left(back bool) int64 {
	if back {
		return max(c.next-c.Start, 0)
	}
	return max(c.End-c.next, 0)
}

// resume is where the next page goes on.
func (c *cursor) resume(back bool) int64 {
	switch {
	case len(c.held) == 0:
		return c.next
	case back:
		return c.held[0].Offset + 1
	}
	return c.held[0].Offset
}

// atOnce is how many partitions are read at the same time.
const atOnce = 8

// take returns the next messages of all partitions, in the order of their time.
func (r *reader) take(ctx context.Context, all []*cursor, maxSize int) (taken []*message) {
	for len(taken) < maxSize {
		dry := slices.DeleteFunc(slices.Clone(all), func(c *cursor) bool { return len(c.held) > 0 || c.done(r.back) })
		if len(dry) > 0 && !r.spent() && ctx.Err() == nil {
			r.read(ctx, dry)
			continue // any of them may have what is next
		}
		first := r.first(all)
		if first == nil {
			break
		}
		taken, first.held = append(taken, first.held[0]), first.held[1:]
	}
	for _, c := range all {
		c.labelUnstableRecords(taken)
	}
	return taken
}

// read takes a step in each of some partitions.
func (r *reader) read(ctx context.Context, all []*cursor) {
	for some := range slices.Chunk(all, atOnce) {
		each := make([]func() error, len(some))
		for i, c := range some {
			each[i] = func() error { c.err = r.advance(ctx, c); return nil }
		}
		_ = runConcurrently(each...) // a cursor keeps its error
	}
}

// first is the partition whose next message comes before those of all others.
func (r *reader) first(all []*cursor) (first *cursor) {
	for _, c := range all {
		if len(c.held) == 0 {
			continue
		}
		if first == nil {
			first = c
			continue
		}
		if order := c.held[0].Time.Compare(first.held[0].Time); order > 0 && r.back || order < 0 && !r.back {
			first = c
		}
	}
	return first
}

// advance takes a step in a partition.
func (r *reader) advance(ctx context.Context, c *cursor) error {
	if !r.back {
		all, _, next, err := r.fetch(ctx, c, c.next, c.End)
		c.held, c.next, c.edge = append(c.held, all...), next, next >= c.End
		return err
	}
	c.edge = c.edge || c.next == c.End
	from, before := max(c.next-c.step, c.Start), r.bytes.Load()
	lowest, found := from, []*message(nil)
	for next := from; next < c.next; {
		all, first, after, err := r.fetch(ctx, c, next, c.next)
		if err != nil {
			return err
		}
		if r.spent() && c.step > 1 && after < c.next {
			return nil // too large a step: the next page goes on from here, in smaller ones
		}
		found, lowest, next = append(found, all...), min(lowest, first), after
	}
	slices.Reverse(found)
	c.held, c.size = append(c.held, found...), (r.bytes.Load()-before)/max(c.next-lowest, 1)+1
	c.next, c.step = lowest, min(max(stepBytes/c.size, 1), stepOffsets, 16*c.step)
	return nil
}

// fetch reads some batches from an offset on, and returns what matches of them below another one,
// and where they begin and end. The first batch comes whole, and towards the past all of it is
// wanted.
func (r *reader) fetch(ctx context.Context, c *cursor, offset, to int64) (all []*message, first, next int64, err error) {
	request := kmsg.NewPtrFetchRequest()
	// there are records: it waits for room for them alone
	request.MaxBytes, request.MaxWaitMillis = 1<<20, patience
	end := c.End
	if offset < c.Stable {
		request.IsolationLevel, end = 1, c.Stable // then the leader tells which transactions were aborted
	}
	topic, partition := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	topic.Topic, topic.TopicID = c.Topic, r.id
	partition.Partition, partition.FetchOffset = c.Partition, offset
	from, maxSize := offset, int64(stepBytes)
	if r.back {
		from, maxSize = 0, min(2*c.size*(to-offset)+1, 2*stepBytes)
	}
	if r.brief {
		maxSize = 1
	}
	partition.PartitionMaxBytes = int32(maxSize)
	topic.Partitions = append(topic.Partitions, partition)
	request.Topics = append(request.Topics, topic)
	got, err := r.ask(ctx, int(c.Leader), request)
	if got != nil && got.ErrorCode == kerr.OffsetOutOfRange.Code && got.LogStartOffset > offset {
		return nil, offset, min(got.LogStartOffset, end), nil // it was trimmed meanwhile
	}
	if err != nil {
		return nil, offset, offset, err
	}
	r.bytes.Add(int64(len(got.RecordBatches)))
	first, next = offset, offset
	aborted := newAbortedTxnTracker(got.AbortedTransactions)
	for b, rest, ok := batch.Next(got.RecordBatches); ok; b, rest, ok = batch.Next(rest) {
		if m, is := b.Marker(); is {
			c.markers = append(c.markers, txnMarker{b.BaseOffset(), m.ProducerID, m.Commit})
			aborted.onMarker(m.ProducerID)
		} else if !b.Control() {
			opened, err := r.open(ctx, c, b, aborted.isAborted(b), from, to)
			if err != nil {
				return nil, offset, offset, err
			}
			all = append(all, opened...)
		}
		first, next = min(first, b.BaseOffset()), b.NextOffset()
	}
	return all, first, max(next, offset+1), nil
}

// ask fetches from one partition. The error is that of the answer, if there is one.
func (r *reader) ask(ctx context.Context, leader int, request *kmsg.FetchRequest) (*kmsg.FetchResponseTopicPartition, error) {
	resp, err := request.RequestWith(ctx, r.raw.Broker(leader))
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return nil, err
	}
	if len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, errNothing
	}
	got := &resp.Topics[0].Partitions[0]
	if err = kerr.ErrorForCode(got.ErrorCode); err == nil && len(got.RecordBatches) == 0 {
		err = errNothing
	}
	return got, err
}

// patience is how long a leader may take to find room for records, in ms.
const patience = 2000

var errNothing = errors.New("its leader has no room for more records at the moment: try again")

// open returns what matches in a batch between two offsets. The error is that the time was up
// first.
func (r *reader) open(
	ctx context.Context, c *cursor, b batch.Batch, aborted bool, from, to int64,
) (all []*message, _ error) {
	select {
	case r.opening <- struct{}{}: // a small batch may hold a large one
		defer func() { <-r.opening }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	err := b.EachWith(shownHeaders, func(x batch.Record) bool {
		if x.Offset >= to {
			return false
		}
		r.records.Add(1)
		if x.Offset >= from && (r.matches == nil || r.matches(x)) {
			m := r.sizes.newMessage(x)
			m.Partition, m.Transactional, m.Producer, m.Epoch = c.Partition, b.Transactional(), b.ProducerID(), b.ProducerEpoch()
			if aborted {
				m.TxnStatus = Aborted
			}
			all = append(all, m)
		}
		return true
	})
	if err != nil {
		all = append(all, &message{Partition: c.Partition, Offset: b.BaseOffset(), Time: time.UnixMilli(b.MaxTimestamp()), Unreadable: err.Error()})
	}
	return all, nil
}
