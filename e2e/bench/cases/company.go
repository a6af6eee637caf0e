package cases

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/e2e/bench/measure"
	"github.com/troupe-mq/troupe/e2e/rebalance"
)

// company are the groups of a storm, and who lives in them.
type company struct {
	*measure.Bench
	gale   *gale
	admin  *kadm.Client
	groups []*rebalance.Group
	seats  []*seat
	in     [][]*stormer // by group
	beats  latencies
	others *others
	came   int
}

// gather makes the groups, which nobody is in yet, of one topic.
func (g *gale) gather(ctx context.Context, b *measure.Bench) (*company, error) {
	cl, err := b.Client()
	if err != nil {
		return nil, err
	}
	c := &company{Bench: b, gale: g, admin: kadm.NewClient(cl)}
	name := b.Topic(int32(g.members))
	found, err := c.admin.ListTopics(ctx, name)
	if err != nil {
		return nil, err
	}
	topic := rebalance.Topic{Name: name, ID: found[name].ID, Partitions: int32(g.members)}
	for i := range g.groups {
		group := rebalance.NewGroup(fmt.Sprint(c.kind(i), "-", i), c.kind(i), topic)
		c.groups, c.in, c.seats = append(c.groups, group), append(c.in, nil), append(c.seats, &seat{admin: c.admin, group: group.Name})
	}
	return c, nil
}

func (c *company) kind(group int) string { return c.gale.kinds[group%len(c.gale.kinds)] }

// join has so many members come to each group.
func (c *company) join(ctx context.Context, n int) {
	for i, g := range c.groups {
		for range n {
			c.came++
			s := &stormer{Member: g.Join(fmt.Sprintf("%s-%d", g.Name, c.came)), at: c.seats[i], beats: &c.beats}
			var living context.Context
			living, s.stop = context.WithCancel(ctx)
			s.living.Go(func() { s.live(living) })
			c.in[i] = append(c.in[i], s)
		}
	}
}

// leave has the first of each group say that they leave.
func (c *company) leave(ctx context.Context, n int) {
	var all sync.WaitGroup
	for i, g := range c.groups {
		for _, s := range c.in[i][:n] {
			all.Go(func() {
				s.end()
				g.Remove(s.Member)
				_, _ = s.ask(ctx, s.LeaveRequest()) // who is not heard is gone when its session ends
				s.hangUp()
			})
		}
		c.in[i] = c.in[i][n:]
	}
	all.Wait()
}

// end ends everybody without a word.
func (c *company) end() {
	for _, all := range c.in {
		for _, s := range all {
			s.stop()
		}
	}
	for _, all := range c.in {
		for _, s := range all {
			s.end()
			s.hangUp()
		}
	}
	c.admin.Close()
}

// latencies are those since somebody took them last.
type latencies struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencies) add(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, took)
}

func (l *latencies) take() *measure.Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.all
	l.all = nil
	return measure.LatencyOf(all)
}
