package records

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// rangeReader consumes offset ranges from directly assigned partitions.
type rangeReader struct {
	*cli.Session
	topics kadm.TopicDetails
	next   kadm.Offsets // next offset to read
	stop   kadm.Offsets // exclusive end offsets; nil if unbounded
	// unreadable contains the last offset of each partition for which a storage error was reported.
	unreadable kadm.Offsets
}

// newRangeReader resolves the topics and the start and stop offsets. to is nil for an unbounded
// read.
func newRangeReader(
	ctx context.Context, s *cli.Session, o *consumeOptions, from Position, to *Position, topics []string,
) (*rangeReader, error) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()

	if o.regex {
		matching, err := s.MatchTopics(ctx, topics)
		if err != nil {
			return nil, err
		}
		topics = matching
	}

	details, err := s.DescribeTopics(ctx, topics...)
	if err != nil {
		return nil, err
	}
	for _, d := range details {
		if d.Err != nil {
			return nil, cli.ItemError(d.Topic, d.Err)
		}
	}

	r := &rangeReader{Session: s, topics: details}
	bounds, err := ListBounds(ctx, s, o.readCommitted, o.partitions, topics)
	if err != nil {
		return nil, err
	}
	if r.next, err = ResolveOffsets(ctx, s, from, bounds); err != nil {
		return nil, err
	}
	if to != nil {
		r.stop, err = ResolveOffsets(ctx, s, *to, bounds)
	}
	return r, err
}

// ListBounds returns the bounds of the given partitions of each topic, or of all partitions if only
// is nil. Other partitions may be offline.
func ListBounds(
	ctx context.Context, s *cli.Session, readCommitted bool, only []int32, topics []string,
) (b adminclient.Bounds, err error) {
	if only == nil {
		return s.Admin.ListBounds(ctx, readCommitted, topics...)
	}
	existing, err := s.ResolvePartitions(ctx, nil, topics...)
	if err != nil {
		return b, err
	}

	selected := kadm.TopicsSet{}
	for topic, partitions := range existing {
		for _, p := range only {
			if _, ok := partitions[p]; !ok {
				return b, cli.Usagef("%s has no partition %d (partition count: %d)",
					cli.Sanitize(topic), p, len(partitions))
			}
		}
		selected.Add(topic, only...)
	}
	return s.Admin.ListPartitionBounds(ctx, readCommitted, selected)
}

// ResolveOffsets resolves p in each partition of b.
func ResolveOffsets(ctx context.Context, s *cli.Session, p Position, b adminclient.Bounds) (kadm.Offsets, error) {
	targets, err := s.Admin.Resolve(ctx, p, b)

	found := kadm.Offsets{}
	for _, t := range targets {
		err = cmp.Or(err, t.Err)
		found.AddOffset(t.Topic, t.Partition, t.Offset, -1)
	}
	if err != nil {
		return nil, err
	}
	return found, nil
}

// gapCheckInterval is the idle time after which the reader checks for an offset gap at the end of
// its range.
const gapCheckInterval = 250 * time.Millisecond

// run calls do for each record until all partitions reach their stop offsets or an error occurs.
func (r *rangeReader) run(ctx context.Context, do func(*kgo.Record) error) error {
	r.removeFinished()
	if len(r.next) == 0 {
		return nil
	}

	begin := map[string]map[int32]kgo.Offset{}
	r.next.Each(func(o kadm.Offset) {
		if begin[o.Topic] == nil {
			begin[o.Topic] = map[int32]kgo.Offset{}
		}
		begin[o.Topic][o.Partition] = kgo.NewOffset().At(o.At)
	})
	r.Client.AddConsumePartitions(begin)

	for len(r.next) > 0 {
		fetched, err := r.poll(ctx)
		if err != nil {
			return err
		}
		for _, record := range fetched.Records() {
			if err := r.processRecord(record, do); err != nil {
				return err
			}
		}

		if fetched.NumRecords() == 0 {
			if err := r.skipGaps(ctx); err != nil {
				return err
			}
		}
		r.removeFinished()
	}
	return nil
}

// poll waits for records. For a bounded read, it returns after at most gapCheckInterval.
func (r *rangeReader) poll(ctx context.Context) (kgo.Fetches, error) {
	pollCtx, cancel := ctx, context.CancelFunc(func() {})
	if r.stop != nil {
		pollCtx, cancel = context.WithTimeout(ctx, gapCheckInterval)
	}
	defer cancel()

	fetched := r.Client.PollRecords(pollCtx, 1000)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}

	// An expired pollCtx appears as a fetch error, but only means that no records arrived.
	for _, e := range fetched.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) {
			return nil, e.Err
		}
	}
	return fetched, nil
}

// processRecord advances the partition's position and calls do if the record precedes the stop
// offset.
func (r *rangeReader) processRecord(record *kgo.Record, do func(*kgo.Record) error) error {
	next, ok := r.next.Lookup(record.Topic, record.Partition)
	if !ok || record.Offset < next.At {
		return nil
	}

	next.At = record.Offset + 1
	r.next.Add(next)
	if stop, ok := r.stop.Lookup(record.Topic, record.Partition); ok && record.Offset >= stop.At {
		return nil
	}
	return do(record)
}

// removeFinished stops reading the partitions that have reached their stop offsets.
func (r *rangeReader) removeFinished() {
	if r.stop == nil {
		return
	}

	done := map[string][]int32{}
	r.next.Each(func(o kadm.Offset) {
		if stop, _ := r.stop.Lookup(o.Topic, o.Partition); o.At >= stop.At {
			done[o.Topic] = append(done[o.Topic], o.Partition)
		}
	})

	for topic, partitions := range done {
		for _, p := range partitions {
			r.next.Delete(topic, p)
		}
	}
	r.Client.PauseFetchPartitions(done)
}

// skipGaps advances past trailing offsets that yield no records because of compaction or aborted
// transactions. The client would otherwise wait indefinitely.
func (r *rangeReader) skipGaps(ctx context.Context) error {
	var open kadm.OffsetsList
	r.next.Each(func(o kadm.Offset) { open = append(open, o) })

	for _, o := range open {
		stop, ok := r.stop.Lookup(o.Topic, o.Partition)
		if !ok {
			return nil
		}

		d := r.topics[o.Topic]
		for o.At < stop.At {
			records, next, err := Peek(ctx, r.Session, d, o.Partition, o.At)
			if errors.Is(err, kerr.KafkaStorageError) {
				r.reportUnreadable(o)
			} else if err != nil {
				r.refreshLeaders(ctx, o.Topic)
			}
			if err != nil || len(records) > 0 || next <= o.At {
				break // Let the client fetch the records or find the new leader.
			}
			o.At = next
			r.next.Add(o)
		}
	}
	return nil
}

// refreshLeaders updates the partition leaders that Peek uses. After a failure, it retains the
// previous leaders until the next attempt.
func (r *rangeReader) refreshLeaders(ctx context.Context, topic string) {
	ctx, cancel := context.WithTimeout(ctx, r.Tool.Timeout)
	defer cancel()
	details, err := r.DescribeTopics(ctx, topic)
	if d := details[topic]; err == nil && d.Err == nil && d.ID == r.topics[topic].ID {
		r.topics[topic] = d
	}
}

// reportUnreadable prints one warning per offset. The client retries storage errors silently, so
// the command would otherwise appear to hang.
func (r *rangeReader) reportUnreadable(o kadm.Offset) {
	if last, ok := r.unreadable.Lookup(o.Topic, o.Partition); ok && last.At == o.At {
		return
	}
	r.unreadable.Add(o)
	r.Notef("warning: cannot read %s-%d at offset %d (KAFKA_STORAGE_ERROR); retrying. "+
		"Run `troupe cluster status` for the cause", cli.Sanitize(o.Topic), o.Partition, o.At)
}
