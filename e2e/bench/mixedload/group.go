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

// Group is a classic consumer group that reads the bench's dataset from the start with auto-commit.
// It is safe for concurrent use.
type Group struct {
	members []*kgo.Client
	reading sync.WaitGroup
	first   measure.FirstError
	changed chan struct{} // signaled when a field guarded by mu changes

	mu             sync.Mutex
	assignedCounts []int           // partition count per member
	next           map[int32]int64 // next expected offset per partition; used to ignore duplicates
	count          int64           // the sum of next
	watch          func(*kgo.Record)
}

// Join starts the members and waits until all partitions are assigned and each member has at least
// one.
func Join(ctx context.Context, b *measure.Bench, members int) (*Group, error) {
	if members < 1 || members > int(b.Partitions) {
		return nil, fmt.Errorf("invalid group size %d: must be between 1 and the partition count", members)
	}
	g := &Group{
		changed:        make(chan struct{}, 1),
		assignedCounts: make([]int, members),
		next:           make(map[int32]int64),
		watch:          func(*kgo.Record) {},
	}
	for i := range members {
		cl, err := b.NewClient(kgo.ConsumerGroup(b.Dataset.Topic), kgo.ConsumeTopics(b.Dataset.Topic),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
			kgo.OnPartitionsAssigned(g.assignmentCallback(i, +1)), kgo.OnPartitionsRevoked(g.assignmentCallback(i, -1)),
			kgo.OnPartitionsLost(g.assignmentCallback(i, -1)))
		if err != nil {
			g.Close()
			return nil, err
		}
		g.members = append(g.members, cl)
		g.reading.Go(func() { g.pollLoop(ctx, cl) })
	}
	if err := g.awaitCondition(ctx, func() bool { return g.isStableLocked(int(b.Partitions)) }); err != nil {
		g.Close()
		return nil, fmt.Errorf("wait for assignment of %d members: %w", members, err)
	}
	return g, nil
}

// assignmentCallback returns a rebalance callback that adjusts a member's partition count. sign is
// +1 for assignment and -1 for revocation.
func (g *Group) assignmentCallback(member, sign int) func(context.Context, *kgo.Client, map[string][]int32) {
	return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
		g.updateAndNotify(func() {
			for _, partitions := range topics {
				g.assignedCounts[member] += sign * len(partitions)
			}
		})
	}
}

// isStableLocked reports whether all partitions are assigned and no member is idle. The caller must
// hold g.mu.
func (g *Group) isStableLocked(partitions int) bool {
	for _, n := range g.assignedCounts {
		if n == 0 {
			return false
		}
		partitions -= n
	}
	return partitions == 0
}

// pollLoop consumes records until the client closes or ctx is done.
func (g *Group) pollLoop(ctx context.Context, cl *kgo.Client) {
	for {
		fetches := cl.PollFetches(ctx)
		if fetches.IsClientClosed() || ctx.Err() != nil {
			return
		}
		g.updateAndNotify(func() {
			if err := fetches.Err(); err != nil {
				g.first.Set(err)
			}
			fetches.EachRecord(g.countRecordLocked)
		})
	}
}

// countRecordLocked counts a new record and records an error for an offset gap. The caller must
// hold g.mu.
func (g *Group) countRecordLocked(r *kgo.Record) {
	switch next := g.next[r.Partition]; {
	case r.Offset > next:
		g.first.Set(fmt.Errorf("%s-%d: got offset %d, want %d", r.Topic, r.Partition, r.Offset, next))
	case r.Offset == next:
		g.next[r.Partition]++
		g.count++
		g.watch(r)
	}
}

func (g *Group) updateAndNotify(f func()) {
	g.mu.Lock()
	f()
	g.mu.Unlock()
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// Watch registers f to be called serially for each subsequent record, excluding duplicates.
func (g *Group) Watch(f func(*kgo.Record)) { g.updateAndNotify(func() { g.watch = f }) }

// Count returns the number of distinct records consumed.
func (g *Group) Count() int64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.count
}

// Await waits until Count reaches records. It supports only one waiter at a time.
func (g *Group) Await(ctx context.Context, records int64) error {
	if err := g.awaitCondition(ctx, func() bool { return g.count >= records }); err != nil {
		return fmt.Errorf("the group has read %d of %d records: %w", g.Count(), records, err)
	}
	return nil
}

// awaitCondition waits for condition, which it evaluates with g.mu held.
func (g *Group) awaitCondition(ctx context.Context, condition func() bool) error {
	timeout := time.After(measure.ConsumeTimeout)
	for {
		g.mu.Lock()
		met := condition()
		g.mu.Unlock()
		if err := g.first.Get(); met || err != nil {
			return err
		}
		select {
		case <-g.changed:
		case <-timeout:
			return errors.New("timed out waiting for the consumer group")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Close closes all members, which leave the group.
func (g *Group) Close() {
	for _, cl := range g.members {
		g.reading.Go(cl.Close)
	}
	g.reading.Wait()
}
