package preauth

import (
	"container/list"
	"net/netip"
	"runtime"
	"sync"
)

// Turns lets a number of guests at a time have work done that is dear. Addresses have their turns
// round and round, and the guests of each in the order in which they came: thousands from one
// address keep somebody from another waiting for one turn. It is safe for any goroutine.
type Turns struct {
	mu    sync.Mutex
	free  int       // turns that nobody has; 0 while anybody waits
	round list.List // of *queue, none of them empty; the first is next
	of    map[netip.Prefix]*queue
}

// queue is who waits of one address.
type queue struct {
	from    netip.Prefix
	at      *list.Element // in the round
	waiting list.List     // of chan struct{}, which is closed to give the turn
}

// HalfTheProcessors is how many turns there are for work that anybody can cause: the other half is
// for those who have proved who they are.
func HalfTheProcessors() int { return max(1, runtime.GOMAXPROCS(0)/2) }

// NewTurns makes turns for so many at a time.
func NewTurns(most int) *Turns { return &Turns{free: most, of: make(map[netip.Prefix]*queue)} }

// Take waits for a turn, which Give ends. It reports false, and has none, if gone is closed before.
func (t *Turns) Take(from netip.Addr, gone <-chan struct{}) bool {
	q, place := t.line(Network(from))
	if q == nil {
		return true
	}
	given := place.Value.(chan struct{})
	select {
	case <-given:
		return true
	case <-gone:
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	select {
	case <-given: // in the same moment
		t.pass()
	default:
		t.remove(q, place)
	}
	return false
}

// Give ends a turn.
func (t *Turns) Give() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pass()
}

// line takes a turn that is free, and returns nil; else a place in the queue of the address.
func (t *Turns) line(from netip.Prefix) (*queue, *list.Element) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.free > 0 {
		t.free--
		return nil, nil
	}
	q := t.of[from]
	if q == nil {
		q = &queue{from: from}
		t.of[from], q.at = q, t.round.PushBack(q)
	}
	return q, q.waiting.PushBack(make(chan struct{}))
}

// pass gives a turn that has ended to who is next. The caller holds mu.
func (t *Turns) pass() {
	if t.round.Len() == 0 {
		t.free++
		return
	}
	q := t.round.Front().Value.(*queue)
	t.round.MoveToBack(q.at)
	close(q.waiting.Front().Value.(chan struct{}))
	t.remove(q, q.waiting.Front())
}

// remove takes a place out of its queue. The caller holds mu.
func (t *Turns) remove(q *queue, place *list.Element) {
	if q.waiting.Remove(place); q.waiting.Len() == 0 {
		t.round.Remove(q.at)
		delete(t.of, q.from)
	}
}
