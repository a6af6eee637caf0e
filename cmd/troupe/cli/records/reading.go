package records

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// reading is how far partitions are read that are read directly, up to offsets if there are any.
type reading struct {
	*cli.Session
	topics kadm.TopicDetails
	next   kadm.Offsets // the offset that comes next
	stop   kadm.Offsets // the first that is not wanted any more; nil: there is none
}

// plan finds where to begin and to stop, and has the client read there.
func plan(ctx context.Context, s *cli.Session, o *consumption, from Position, to *Position, topics []string) (*reading, error) {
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
			return nil, cli.JoinFailures([]cli.Result{cli.NewResult(d.Topic, "", d.Err, "")})
		}
	}
	r := &reading{Session: s, topics: details}
	bounds, err := ListBounds(ctx, s, o.committed, topics...)
	if err != nil {
		return nil, err
	}
	if r.next, err = Places(ctx, s, o.partitions, from, bounds, topics); err != nil {
		return nil, err
	}
	if to != nil {
		r.stop, err = Places(ctx, s, o.partitions, *to, bounds, topics)
	}
	return r, err
}

// Places are a position's offsets in the partitions that are wanted.
func Places(ctx context.Context, s *cli.Session, only []int32, p Position, b Bounds, topics []string) (kadm.Offsets, error) {
	listed, err := resolve(ctx, s, p, b, topics...)
	if err != nil {
		return nil, err
	}
	if err := listed.Error(); err != nil {
		return nil, err
	}
	found := listed.Offsets()
	if only != nil {
		found.KeepFunc(func(at kadm.Offset) bool { return slices.Contains(only, at.Partition) })
		for topic := range listed {
			for _, p := range only {
				if _, ok := found.Lookup(topic, p); !ok {
					return nil, cli.Usagef("%s has no partition %d: it has %d", cli.Sanitize(topic), p, len(listed[topic]))
				}
			}
		}
	}
	return found, nil
}

// idle is after how long without records gaps at the end of a log are looked for.
const idle = 250 * time.Millisecond

// run reads until the last offset that is wanted, or until do fails.
func (r *reading) run(ctx context.Context, do func(*kgo.Record) error) error {
	r.finish()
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
			if err := r.take(record, do); err != nil {
				return err
			}
		}
		if fetched.NumRecords() == 0 {
			if err := r.skipGaps(ctx); err != nil {
				return err
			}
		}
		r.finish()
	}
	return nil
}

// poll waits for records; if there is an end to reach, not for long.
func (r *reading) poll(ctx context.Context) (kgo.Fetches, error) {
	within, cancel := ctx, context.CancelFunc(func() {})
	if r.stop != nil {
		within, cancel = context.WithTimeout(ctx, idle)
	}
	defer cancel()
	fetched := r.Client.PollRecords(within, 1000)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for _, e := range fetched.Errors() {
		if !errors.Is(e.Err, context.DeadlineExceeded) {
			return nil, e.Err
		}
	}
	return fetched, nil
}

// take has something done with a record if it lies before the end.
func (r *reading) take(record *kgo.Record, do func(*kgo.Record) error) error {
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

// finish forgets the partitions that were read as far as is wanted.
func (r *reading) finish() {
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

// skipGaps goes past offsets at the end of a log that have no record, for which the client would
// wait for ever: those of records that were cleaned away or whose transaction was aborted.
func (r *reading) skipGaps(ctx context.Context) error {
	var open kadm.OffsetsList
	r.next.Each(func(o kadm.Offset) { open = append(open, o) })
	for _, o := range open {
		stop, ok := r.stop.Lookup(o.Topic, o.Partition)
		if !ok {
			return nil
		}
		d := r.topics[o.Topic]
		for o.At < stop.At {
			records, next, err := Peek(ctx, r.Session, d.Partitions[o.Partition], d.ID, o.At)
			if err != nil || len(records) > 0 || next <= o.At {
				break // the client reads it, or knows better whom to ask
			}
			o.At = next
			r.next.Add(o)
		}
	}
	return nil
}
