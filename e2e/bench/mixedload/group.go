package mixedload

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
)

// Group is a classic consumer group that reads the topic of the last flood from its start and
// commits as franz-go does by itself. Safe for any goroutine.
type Group struct {
	members []*kgo.Client
	reading sync.WaitGroup
	first   measure.FirstError
	changed chan struct{} // holds a token after one of the fields below has

	mu    sync.Mutex
	holds []int           // partitions, by member
	next  map[int32]int64 // offsets behind what was read: what comes again is not counted again
	count int64           // the sum of next
	watch func(*kgo.Record)
}

// Join starts members, and returns when every partition has one and every member a partition.
func Join(ctx context.Context, b *measure.Bench, members int) (*Group, error) {
	if members < 1 || members > int(b.Partitions) {
		return nil, fmt.Errorf("a group of %d members: one is needed, and a partition for each", members)
	}
	g := &Group{changed: make(chan struct{}, 1), holds: make([]int, members), next: make(map[int32]int64), watch: func(*kgo.Record) {}}
	for i := range members {
		cl, err := b.Client(kgo.ConsumerGroup(b.Flooded.Topic), kgo.ConsumeTopics(b.Flooded.Topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.OnPartitionsAssigned(g.hands(i, +1)), kgo.OnPartitionsRevoked(g.hands(i, -1)), kgo.OnPartitionsLost(g.hands(i, -1)))
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, cl)
		g.reading.Go(func() { g.read(ctx, cl) })
	}
	if err := g.until(ctx, func() bool { return g.settled(int(b.Partitions)) }); err != nil {
		g.Close()
		return nil, fmt.Errorf("%d members wait for their partitions: %w", members, err)
	}
	return g, nil
}

// hands counts the partitions that a member is given, or gives up.
func (g *Group) hands(member, sign int) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		g.change(func() {
			for _, partitions := range topics {
				g.holds[member] += sign * len(partitions)
			}
		})
	}
}

// settled reports whether the partitions are spread over all members. The caller holds mu.
func (g *Group) settled(partitions int) bool {
	for _, n := range g.holds {
		if n == 0 {
			return false
		}
		partitions -= n
	}
	return partitions == 0
}

// read is a member's goroutine.
func (g *Group) read(ctx context.Context, cl *kgo.Client) {
	for {
		fetches := cl.PollFetches(ctx)
		if fetches.IsClientClosed() || ctx.Err() != nil {
			return
		}
		g.change(func() {
			if err := fetches.Err(); err != nil {
				g.first.Set(err)
			}
			fetches.EachRecord(g.take)
		})
	}
}

// take counts a record. The caller holds mu.
func (g *Group) take(r *kgo.Record) {
	switch next := g.next[r.Partition]; {
	case r.Offset > next:
		g.first.Set(fmt.Errorf("%s-%d: the group is given offset %d where %d is next", r.Topic, r.Partition, r.Offset, next))
	case r.Offset == next:
		g.next[r.Partition]++
		g.count++
		g.watch(r)
	}
}

func (g *Group) change(f func()) {
	g.mu.Lock()
	f()
	g.mu.Unlock()
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// Watch has f called with every record that is read for the first time from now on, one at a time.
func (g *Group) Watch(f func(*kgo.Record)) { g.change(func() { g.watch = f }) }

// Count is how many different records were read.
func (g *Group) Count() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count
}

// Await waits until so many different records were read. One may wait at a time.
func (g *Group) Await(ctx context.Context, records int64) error {
	if err := g.until(ctx, func() bool { return g.count >= records }); err != nil {
		return fmt.Errorf("the group has read %d of %d records: %w", g.Count(), records, err)
	}
	return nil
}

// until waits for something, which is looked at under mu.
func (g *Group) until(ctx context.Context, is func() bool) error {
	late := time.After(measure.ConsumeTimeout)
	for {
		g.mu.Lock()
		so := is()
		g.mu.Unlock()
		if err := g.first.Get(); so || err != nil {
			return err
		}
		select {
		case <-g.changed:
		case <-late:
			return errors.New("it takes too long")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Close has all members leave.
func (g *Group) Close() {
	for _, cl := range g.members {
		g.reading.Go(cl.Close)
	}
	g.reading.Wait()
}
