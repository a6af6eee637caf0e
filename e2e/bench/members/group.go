package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Topic describes a topic with at least one record per partition.
type Topic struct {
	Name    string
	id      [16]byte
	leaders []int32 // by partition
}

// PrepareTopic looks up a topic and produces one record to each partition.
func PrepareTopic(ctx context.Context, cl *kgo.Client, name string) (*Topic, error) {
	found, err := kadm.NewClient(cl).ListTopics(ctx, name)
	if err != nil {
		return nil, err
	}
	detail := found[name]
	t := &Topic{Name: name, id: detail.ID, leaders: make([]int32, len(detail.Partitions))}
	var records []*kgo.Record
	for _, p := range detail.Partitions {
		t.leaders[p.Partition] = p.Leader
		records = append(records, &kgo.Record{Topic: name, Partition: p.Partition, Value: []byte("read")})
	}
	return t, errors.Join(detail.Err, cl.ProduceSync(ctx, records...).FirstErr())
}

// Group is a consumer group of one topic.
type Group struct {
	name        string
	topic       *Topic
	coordinator string
	reader      *kgo.Client // fetches for all members

	mu      sync.Mutex
	members []*member
	readers []*member // current consumer of each partition
	stable  chan time.Time
	failed  error
}

// NewGroup returns an empty group after finding its coordinator.
func NewGroup(ctx context.Context, cl *kgo.Client, name string, t *Topic) (*Group, error) {
	g := &Group{name: name, topic: t, reader: cl, readers: make([]*member, len(t.leaders))}
	for ctx.Err() == nil {
		found := kadm.NewClient(cl).FindGroupCoordinators(ctx, name)[name]
		if found.Err == nil {
			g.coordinator = net.JoinHostPort(found.Host, strconv.Itoa(int(found.Port)))
			return g, nil
		}
		if !kerr.IsRetriable(found.Err) {
			return nil, found.Err
		}
		sleepContext(ctx, 50*time.Millisecond)
	}
	return nil, ctx.Err()
}

// Join starts n members concurrently. They run until they are removed or ctx is done.
func (g *Group) Join(ctx context.Context, n int) error {
	all := make([]*member, n)
	for i := range all {
		var err error
		if all[i], err = g.newMember(); err != nil {
			return err
		}
	}
	g.mu.Lock()
	g.members = append(g.members, all...)
	g.mu.Unlock()
	for _, m := range all {
		m.start(ctx)
	}
	return nil
}

// Leave stops the oldest member and sends its leave heartbeat.
func (g *Group) Leave(ctx context.Context) error {
	m := g.removeOldest()
	m.stopAndWait()
	defer m.cl.Close()
	_, err := m.sendHeartbeat(ctx, m.newHeartbeat(leaveEpoch))
	return err
}

// removeOldest removes the oldest member and marks its partitions as unconsumed.
func (g *Group) removeOldest() *member {
	g.mu.Lock()
	defer g.mu.Unlock()
	m := g.members[0]
	g.members = g.members[1:]
	for p, reads := range g.readers {
		if reads == m {
			g.readers[p] = nil
		}
	}
	return m
}

// AwaitStable waits until every partition has a consumer and every member consumes a partition, and
// returns that time.
func (g *Group) AwaitStable(ctx context.Context) (time.Time, error) {
	g.mu.Lock()
	g.stable = make(chan time.Time, 1)
	settled := g.stable
	g.notifyIfStableLocked()
	g.mu.Unlock()
	select {
	case at := <-settled:
		g.mu.Lock()
		defer g.mu.Unlock()
		return at, g.failed
	case <-ctx.Done():
		return time.Time{}, fmt.Errorf("%s: %w: %s", g.name, ctx.Err(), g.state())
	}
}

// notifyIfStableLocked wakes AwaitStable if the group is stable or has failed. The caller must hold
// g.mu.
func (g *Group) notifyIfStableLocked() {
	if g.stable == nil || g.failed == nil && g.idleCountLocked() > 0 {
		return
	}
	g.stable <- time.Now()
	g.stable = nil
}

// idleCountLocked counts unconsumed partitions and idle members. The caller must hold g.mu.
func (g *Group) idleCountLocked() (n int) {
	reading := make(map[*member]bool, len(g.members))
	for _, m := range g.readers {
		if m == nil {
			n++
		}
		reading[m] = true
	}
	for _, m := range g.members {
		if !reading[m] {
			n++
		}
	}
	return n
}

func (g *Group) state() string {
	g.mu.Lock()
	defer g.mu.Unlock()
	return fmt.Sprintf("%d members; %d idle members or partitions; %d partitions",
		len(g.members), g.idleCountLocked(), len(g.readers))
}

// setConsuming records whether m is consuming the given partitions.
func (g *Group) setConsuming(m *member, partitions []int32, consuming bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range partitions {
		if consuming {
			g.readers[p] = m
		} else if g.readers[p] == m {
			g.readers[p] = nil
		}
	}
	g.notifyIfStableLocked()
}

func (g *Group) fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.failed == nil {
		g.failed = err
	}
	g.notifyIfStableLocked()
}

// Close stops all members without sending leave heartbeats.
func (g *Group) Close() {
	g.mu.Lock()
	all := g.members
	g.members = nil
	g.mu.Unlock()
	for _, m := range all {
		m.stop()
	}
	for _, m := range all {
		m.stopAndWait()
		m.cl.Close()
	}
}

func sleepContext(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
