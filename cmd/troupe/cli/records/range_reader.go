package records

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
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
	// logEnds contains the high watermarks from just before a bounded read_committed read.
	logEnds kadm.ListedOffsets
	// unreadable contains the last offset of each partition for which a storage error was reported.
	unreadable kadm.Offsets
	afterPoll  func() error // if set, is called after the records of each poll

	// idleSince is the time of the last progress, or of the last new storage error.
	idleSince time.Time
	// failsIfIdle applies --timeout to a bounded read even without a storage error. Other reads
	// wait, because a quota or a slow network can delay a fetch for longer.
	failsIfIdle bool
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
	if o.readCommitted && to != nil {
		uncommitted, err := ListBounds(ctx, s, false, o.partitions, topics)
		if err != nil {
			return nil, err
		}
		r.logEnds = uncommitted.Ends
	}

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

	r.idleSince = time.Now()
	for len(r.next) > 0 {
		fetched, err := r.poll(ctx)
		if err != nil {
			return err
		}
		fetched.EachPartition(func(p kgo.FetchTopicPartition) {
			if err == nil {
				err = r.processPartition(p, do)
			}
		})
		if err == nil && r.afterPoll != nil {
			err = r.afterPoll()
		}
		if err != nil {
			return err
		}

		if fetched.NumRecords() > 0 {
			r.idleSince = time.Now()
		} else if r.stop != nil {
			r.skipGaps(ctx)
		}
		r.removeFinished()
		if err := r.checkIdle(); err != nil {
			return err
		}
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
			return nil, cmp.Or(deniedTopicsError(fetched), e.Err)
		}
	}
	return fetched, nil
}

// deniedTopicsError returns a Failure that names the topics that the user may not read, or nil.
func deniedTopicsError(fetched kgo.Fetches) error {
	denied := map[string]bool{}
	fetched.EachError(func(topic string, _ int32, err error) {
		if topic != "" && errors.Is(err, kerr.TopicAuthorizationFailed) {
			denied[topic] = true
		}
	})

	var results []cli.Result
	for _, topic := range slices.Sorted(maps.Keys(denied)) {
		results = append(results, cli.NewResult(topic, "", kerr.TopicAuthorizationFailed, ""))
	}
	return cli.JoinFailures(results)
}

// processPartition advances the partition's position and calls do for the records that precede the
// stop offset.
func (r *rangeReader) processPartition(p kgo.FetchTopicPartition, do func(*kgo.Record) error) error {
	next, ok := r.next.Lookup(p.Topic, p.Partition)
	if !ok {
		return nil
	}
	stop, isBounded := r.stop.Lookup(p.Topic, p.Partition)

	for _, record := range p.Records {
		if record.Offset < next.At {
			continue
		}
		next.At = record.Offset + 1
		if isBounded && record.Offset >= stop.At {
			break
		}
		if err := do(record); err != nil {
			return err
		}
	}
	r.next.Add(next)
	return nil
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
	if len(done) > 0 {
		r.Client.PauseFetchPartitions(done)
	}
}
