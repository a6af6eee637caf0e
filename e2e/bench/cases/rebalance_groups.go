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

// groupFleet holds the groups and simulated members of the rebalance benchmark.
type groupFleet struct {
	*measure.Bench
	config       *rebalanceConfig
	admin        *kadm.Client
	groups       []*rebalance.Group
	coordinators []*coordinatorCache
	members      [][]*memberClient // by group
	heartbeats   latencyRecorder
	probe        *latencyProbe
	joinCount    int
}

// newGroupFleet creates a topic and empty groups that subscribe to it.
func (g *rebalanceConfig) newGroupFleet(ctx context.Context, b *measure.Bench) (*groupFleet, error) {
	cl, err := b.NewClient()
	if err != nil {
		return nil, err
	}
	c := &groupFleet{Bench: b, config: g, admin: kadm.NewClient(cl)}
	name := b.CreateTopic(int32(g.members))
	found, err := c.admin.ListTopics(ctx, name)
	if err != nil {
		return nil, err
	}
	topic := rebalance.Topic{Name: name, ID: found[name].ID, Partitions: int32(g.members)}
	for i := range g.groups {
		group := rebalance.NewGroup(fmt.Sprint(c.groupType(i), "-", i), c.groupType(i), topic)
		c.groups, c.members, c.coordinators = append(c.groups, group), append(c.members, nil),
			append(c.coordinators, &coordinatorCache{admin: c.admin, group: group.Name})
	}
	return c, nil
}

func (c *groupFleet) groupType(group int) string { return c.config.kinds[group%len(c.config.kinds)] }

// addMembers starts n new members in each group.
func (c *groupFleet) addMembers(ctx context.Context, n int) {
	for i, g := range c.groups {
		for range n {
			c.joinCount++
			s := &memberClient{
				Member:      g.Join(fmt.Sprintf("%s-%d", g.Name, c.joinCount)),
				coordinator: c.coordinators[i],
				heartbeats:  &c.heartbeats,
			}
			var memberCtx context.Context
			memberCtx, s.stop = context.WithCancel(ctx)
			s.running.Go(func() { s.runLoop(memberCtx) })
			c.members[i] = append(c.members[i], s)
		}
	}
}

// removeMembers gracefully removes the n oldest members of each group.
func (c *groupFleet) removeMembers(ctx context.Context, n int) {
	var all sync.WaitGroup
	for i, g := range c.groups {
		for _, s := range c.members[i][:n] {
			all.Go(func() {
				s.stopAndWait()
				g.Remove(s.Member)
				_, _ = s.roundTrip(ctx, s.LeaveRequest()) // on failure, the session expires
				s.disconnect()
			})
		}
		c.members[i] = c.members[i][n:]
	}
	all.Wait()
}

// stopAll stops all members without sending leave requests.
func (c *groupFleet) stopAll() {
	for _, all := range c.members {
		for _, s := range all {
			s.stop()
		}
	}
	for _, all := range c.members {
		for _, s := range all {
			s.stopAndWait()
			s.disconnect()
		}
	}
	c.admin.Close()
}

// latencyRecorder collects latencies between calls to drain. It is safe for concurrent use.
type latencyRecorder struct {
	mu  sync.Mutex
	all []time.Duration
}

func (l *latencyRecorder) add(elapsed time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.all = append(l.all, elapsed)
}

func (l *latencyRecorder) drain() *measure.Latency {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := l.all
	l.all = nil
	return measure.SummarizeLatencies(all)
}
