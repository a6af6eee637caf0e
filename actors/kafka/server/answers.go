package server

import (
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
)

// answers bounds the memory of answers that are large by the client's choice: they are made, and
// the client has not taken them yet.
//
// An answer gets at most a quarter of what is free, so that something is left for clients that take
// theirs however many do not. Those of a connection are made in the order of its requests, each
// when the one before is being written: what lies behind an answer that nobody takes is not made.
//
// While some of the memory is taken, an answer gets no more than its client takes in about a
// second, and the next is not made before it is written: a few who read slowly would hold all of it
// for long, and twice as much if they ask ahead.
type answers struct {
	limit  int64
	ledger *inflight.Counters
	used   atomic.Int64 // written with mu held

	mu    sync.Mutex
	freed chan struct{} // closed when memory comes back; nil if nobody waits
}

// answerCopies is how often the bytes of an answer are in memory at once: gathered, and encoded.
// leastAnswer is the smallest answer worth to be made if a larger one is wanted.
const (
	answerCopies = 2
	leastAnswer  = 64 << 10
	// calm is the part of the memory up to which a client gets more than it has shown to take
	calm = 8
)

// line is how far a connection's answers have got.
type line struct {
	written atomic.Uint64 // answers that are being written, or were
	waits   atomic.Bool   // somebody waits for moved
	pace    pace
	// closed after another one; nil if nobody waits. Guarded by the mutex of answers
	moved chan struct{}
}

// ration is the part of one answer.
type ration struct {
	of     *answers // nil: there is no bound
	line   *line
	number uint64 // of the answer in its line
	bytes  int64
}

// ask reserves memory for an answer of so many bytes, or fewer if there is less, and returns how
// many. For 0 it is to ask again after later was closed.
func (r *ration) ask(want int) (granted int, later <-chan struct{}) {
	if r.of == nil {
		return want, nil
	}
	a := r.of
	a.mu.Lock()
	defer a.mu.Unlock()
	if r.line.waits.Store(true); r.number != r.line.written.Load() { // in this order: see turn
		return 0, opened(&r.line.moved)
	}
	used := a.used.Load()
	if used > a.limit/calm {
		want = int(min(int64(want), r.line.pace.most(a.limit)))
	}
	n := min(int64(want)*answerCopies, max((a.limit-used)/4, 0))
	if n < min(int64(want), leastAnswer)*answerCopies && used > 0 {
		return 0, opened(&a.freed)
	}
	n = max(n, answerCopies)
	r.add(n)
	return int(n / answerCopies), nil
}

// opened returns a channel that is open, a new one if there is none.
func opened(c *chan struct{}) <-chan struct{} {
	if *c == nil {
		*c = make(chan struct{})
	}
	return *c
}

// wake closes a channel that somebody waits for.
func wake(c *chan struct{}) {
	if *c != nil {
		close(*c)
		*c = nil
	}
}

// took tells how large the answer has become: more than it was granted if not even the least would
// fit. The rest is given back.
func (r *ration) took(bytes int) {
	if r.of == nil {
		return
	}
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	r.add(int64(bytes)*answerCopies - r.bytes)
}

// grow takes memory for so many bytes more of an answer, unless other answers have most of it and
// this one is not small.
func (r *ration) grow(bytes int) bool {
	a, n := r.of, int64(bytes)*answerCopies
	if a == nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if n > 0 && r.bytes+n > leastAnswer*answerCopies && a.used.Load()-r.bytes > a.limit/2 {
		return false
	}
	r.add(n)
	return true
}

// alone reports whether the answer is to be written before the next one is made: it is large, and
// others hold some of the memory.
func (r *ration) alone() bool {
	return r.bytes >= tellingAnswer*answerCopies && r.of.used.Load()-r.bytes > r.of.limit/calm
}

// turn tells that the answer is about to be written, or was, so that the next one may be made.
func (r *ration) turn() {
	if r.line.written.Add(1); !r.line.waits.Load() {
		return
	}
	r.of.mu.Lock()
	defer r.of.mu.Unlock()
	r.line.waits.Store(false)
	wake(&r.line.moved)
}

// leave tells that the answer is sent, or will never be.
func (r *ration) leave() {
	if r.bytes != 0 {
		r.took(0)
	}
}

// add changes the ration. The caller holds of.mu.
func (r *ration) add(n int64) {
	r.bytes += n
	r.of.used.Add(n)
	r.of.ledger.Acquire(inflight.ResponseBytes, n)
	if n < 0 {
		wake(&r.of.freed)
	}
}

// scarce reports whether most of the memory for answers is taken.
func (a *answers) scarce() bool { return a.used.Load() > a.limit/2 }

// Room reserves memory for an answer of up to want bytes and returns how large it may be. 0 means
// that it is not this answer's turn yet, or that clients have not taken too much of what was made
// for them: it is to be tried again after later was closed, or the answer to be made without what
// is large. It is called before Resolve, and again for another try.
func (p *Pending) Room(want int) (granted int, later <-chan struct{}) { return p.ration.ask(want) }

// First reports whether all answers before this one are being written, or were: Room then says no
// only for lack of memory.
func (p *Pending) First() bool {
	return p.ration.of == nil || p.ration.number == p.ration.line.written.Load()
}

// Took tells how many bytes of the room are used.
func (p *Pending) Took(bytes int) { p.ration.took(bytes) }

// Grow is Room for an answer that is gathered in pieces and of no use unless it is whole: it takes
// memory for so many bytes more, or gives back for fewer than 0. If it reports false others have
// too much, and the client is to ask again. One such answer alone has room however large it is.
// Safe for any goroutine, before Resolve.
func (p *Pending) Grow(bytes int) bool { return p.ration.grow(bytes) }
