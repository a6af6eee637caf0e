package rebalance

import (
	"fmt"
	"slices"
	"sync"
	"time"
)

// Topic describes the topic to which a group subscribes.
type Topic struct {
	Name       string
	ID         [16]byte
	Partitions int32
}

// SessionTimeout is the time after which an unresponsive member expires.
const SessionTimeout = 45 * time.Second

// Group tracks the assignments of its members. It is safe for concurrent use.
type Group struct {
	Name     string
	topic    Topic
	protocol groupProtocol

	mu        sync.Mutex
	members   map[*Member]bool
	owners    []*Member // most recent assignee of each partition
	readers   []int     // number of assignees of each partition
	violation error
}

// NewGroup returns an empty group. kind must be one of Kinds.
func NewGroup(name, kind string, t Topic) *Group {
	return &Group{
		Name:     name,
		topic:    t,
		protocol: protocols[kind],
		members:  make(map[*Member]bool),
		owners:   make([]*Member, t.Partitions),
		readers:  make([]int, t.Partitions),
	}
}

// Remove releases the assignment of a member that left or failed.
func (g *Group) Remove(m *Member) {
	g.setAssignment(m, time.Time{}, nil)

	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.members, m)
}

// CountUnassigned counts unassigned partitions, plus members with no assignment or no response
// after since. It returns an error if a partition has ever had two owners.
func (g *Group) CountUnassigned(since time.Time) (n int, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()

	for m := range g.members {
		if len(m.assignment) == 0 || m.lastResponse.Before(since) {
			n++
		}
	}

	for _, count := range g.readers {
		if count == 0 {
			n++
		}
	}
	return n, g.violation
}

// setAssignment records m's assignment and response time, and reports whether the assignment
// changed.
func (g *Group) setAssignment(m *Member, now time.Time, partitions []int32) bool {
	g.mu.Lock()
	defer g.mu.Unlock()

	m.lastResponse = now
	if slices.Equal(m.assignment, partitions) {
		return false
	}

	for _, p := range m.assignment {
		g.readers[p]--
		if g.owners[p] == m {
			g.owners[p] = nil
		}
	}

	m.assignment = partitions
	for _, p := range partitions {
		// A member that has received no response for a whole session may have expired, in which case
		// the coordinator is entitled to reassign its partitions.
		other := g.owners[p]
		hasLiveOwner := other != nil && now.Before(other.lastResponse.Add(SessionTimeout))
		if hasLiveOwner && !g.protocol.sharesPartitions() && g.violation == nil {
			g.violation = fmt.Errorf("%s: partition %d assigned to %s in epoch %d while another member owns it",
				g.Name, p, m.id, m.epoch)
		}

		g.owners[p] = m
		g.readers[p]++
	}
	return true
}
