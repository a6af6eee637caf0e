package offsets

import (
	"maps"
	"slices"
)

// Event summarizes the membership changes of one group, for logging.
type Event struct {
	Group string
	Type  string
	Summary
	Topics         []string      // topics with committed offsets, sorted
	Rebalanced     bool          // a new generation or target assignment was created
	ExpiredMembers int           // members removed by a session or rebalance timeout
	LastExpired    ExpiredMember // one of those members
}

// ExpiredMember identifies a member that exceeded a timeout.
type ExpiredMember struct {
	ID, ClientID, ClientHost string
	SessionExpired           bool // false if the member exceeded the rebalance timeout
	SessionMS                int64
}

// RecordExpiry names m in the next result of TakeEvents. Call it from Membership.Expire.
func (g *Group) RecordExpiry(m ExpiredMember) { g.pendingEvent().LastExpired = m }

// RecordRebalance adds a rebalance to the next result of TakeEvents.
func (g *Group) RecordRebalance() { g.pendingEvent().Rebalanced = true }

func (g *Group) pendingEvent() *Event {
	mgr := g.manager
	if mgr.events == nil {
		mgr.events = map[string]*Event{}
	}
	if mgr.events[g.ID] == nil {
		mgr.events[g.ID] = &Event{Group: g.ID}
	}
	return mgr.events[g.ID]
}

// TakeEvents returns the changes since the last call, with at most one event per group.
func (mgr *Manager) TakeEvents() []Event {
	if len(mgr.events) == 0 {
		return nil
	}

	var all []Event
	for _, id := range slices.Sorted(maps.Keys(mgr.events)) {
		g := mgr.groups[id]
		event := *mgr.events[id]
		if g == nil {
			continue
		}

		topics := map[string]bool{}
		for k := range g.offsets.all() {
			topics[k.topic] = true
		}
		event.Type = g.membership.Type()
		event.Summary = g.membership.Summary()
		event.Topics = slices.Sorted(maps.Keys(topics))
		all = append(all, event)
	}

	mgr.events = nil
	return all
}
