package rebalance

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Topic is what the members of a group read.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// Session is for how long a member is one that is not heard of.
const Session = 45 * time.Second

// Group knows who of its members has what. Safe for any goroutine.
type Group struct {
	Name  string
	topic Topic
	kind  kind

	mu      sync.Mutex
	members map[*Member]bool
	owners  []*Member // by partition; of those who share one, the last
	readers []int     // by partition: how many have it
	wrong   error
}

// NewGroup makes a group of one of Kinds that nobody is in.
func NewGroup(name, kind string, t Topic) *Group {
	return &Group{Name: name, topic: t, kind: kinds[kind], members: make(map[*Member]bool), owners: make([]*Member, t.Partitions), readers: make([]int, t.Partitions)}
}

// Gone takes note that a member is none any more, whether it said so or not.
func (g *Group) Gone(m *Member) {
	g.have(m, time.Time{}, nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.members, m)
}

// Idle counts the members that have nothing, or were not answered since a time, and the partitions
// that nobody has. It returns an error if a partition had two owners.
func (g *Group) Idle(since time.Time) (n int, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for m := range g.members {
		if len(m.has) == 0 || m.heard.Before(since) {
			n++
		}
	}
	for _, some := range g.readers {
		if some == 0 {
			n++
		}
	}
	return n, g.wrong
}

// have has a member, of whom is heard, read these partitions and no others, and reports whether
// that is something new.
func (g *Group) have(m *Member, now time.Time, all []int32) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.heard = now; slices.Equal(m.has, all) {
		return false
	}
	for _, p := range m.has {
		if g.readers[p]--; g.owners[p] == m {
			g.owners[p] = nil
		}
	}
	m.has = all
	for _, p := range all {
		if other := g.owners[p]; other != nil && !g.kind.shares() && now.Before(other.heard.Add(Session)) && g.wrong == nil {
			g.wrong = fmt.Errorf("%s: partition %d is given to %s in epoch %d, and another member has it", g.Name, p, m.id, m.epoch)
		}
		g.owners[p] = m
		g.readers[p]++
	}
	return true
}
