package transport

import (
	"container/list"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/invariants"
)

// permitQueue holds a Window's permits.
type permitQueue struct {
	urgent, ordinary list.List // of waiting *Permit, oldest first
	urgentStreak     int       // urgent permits granted since the last ordinary one
	outstanding      int       // granted and not yet released
	queuedBytes      int64     // of backlog messages that wait for the socket

	// queuedAppends counts each Raft group's messages with new entries that wait for the socket.
	queuedAppends map[storage.RaftGroupID]int
	// parked holds the permits that wait for those messages, so its keys are also in queuedAppends.
	parked map[storage.RaftGroupID][]*Permit
}

func (q *permitQueue) listFor(p *Permit) *list.List {
	if p.urgent {
		return &q.urgent
	}
	return &q.ordinary
}

// push makes p the newest waiting permit.
func (q *permitQueue) push(p *Permit) {
	p.state = permitWaiting
	p.element = q.listFor(p).PushBack(p)
}

// onQueued records that m waits for the socket.
func (q *permitQueue) onQueued(m BulkMessage) {
	switch {
	case m.Backlog:
		q.queuedBytes += int64(m.Bytes)
	case m.hasData():
		if q.queuedAppends == nil {
			q.queuedAppends = make(map[storage.RaftGroupID]int)
			q.parked = make(map[storage.RaftGroupID][]*Permit)
		}
		q.queuedAppends[m.RaftGroup]++
	}
}

// onDequeued reverses onQueued.
func (q *permitQueue) onDequeued(m BulkMessage) {
	switch {
	case m.Backlog:
		q.queuedBytes -= int64(m.Bytes)
	case m.hasData():
		if invariants.Enabled() && q.queuedAppends[m.RaftGroup] == 0 {
			invariants.Failf("an append of Raft group %d was dequeued without being queued", m.RaftGroup)
		}

		q.queuedAppends[m.RaftGroup]--
		if q.queuedAppends[m.RaftGroup] == 0 {
			delete(q.queuedAppends, m.RaftGroup)
			q.unpark(m.RaftGroup)
		}
	}
}

// parkBlocked parks the oldest permits of a list, up to the first whose data could be sent. New
// entries can also be queued after a request, so only the time of the grant counts.
func (q *permitQueue) parkBlocked(permits *list.List) {
	for permits.Len() > 0 {
		p := oldest(permits)
		if q.queuedAppends[p.raftGroup] == 0 {
			return
		}

		permits.Remove(p.element)
		p.state = permitParked
		q.parked[p.raftGroup] = append(q.parked[p.raftGroup], p)
	}
}

// unpark returns a Raft group's parked permits to the end of their lists. The group has just had
// its share of the link.
func (q *permitQueue) unpark(raftGroup storage.RaftGroupID) {
	for _, p := range q.parked[raftGroup] {
		q.push(p)
	}
	delete(q.parked, raftGroup)
}

// unparkAll unparks all permits, in a deterministic order.
func (q *permitQueue) unparkAll() {
	for _, raftGroup := range slices.Sorted(maps.Keys(q.parked)) {
		q.unpark(raftGroup)
	}
}

// removeParked removes a parked permit.
func (q *permitQueue) removeParked(p *Permit) {
	q.parked[p.raftGroup] = slices.DeleteFunc(q.parked[p.raftGroup], func(other *Permit) bool { return other == p })
}

// next removes and returns the permit to grant next, or nil if none waits.
func (q *permitQueue) next() *Permit {
	isOrdinaryDue := q.urgent.Len() == 0 || q.urgentStreak >= urgentPermitsPerRound
	switch {
	case isOrdinaryDue && q.ordinary.Len() > 0:
		q.urgentStreak = 0
		return removeOldest(&q.ordinary)
	case q.urgent.Len() > 0:
		q.urgentStreak++
		return removeOldest(&q.urgent)
	}
	return nil
}

func oldest(permits *list.List) *Permit { return permits.Front().Value.(*Permit) }

func removeOldest(permits *list.List) *Permit { return permits.Remove(permits.Front()).(*Permit) }
