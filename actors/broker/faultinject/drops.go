package faultinject

import (
	"errors"
	"sync"
)

// errDropped is why a connection ends whose request, or the answer to it, was dropped.
var errDropped = errors.New("a test has dropped it")

// Drops are requests to come that clients hear nothing of: the connection ends in place of the
// answer, as when the network fails. The zero value has none.
type Drops struct {
	mu   sync.Mutex
	next map[int16]*counts // by API key
}

// counts are how many of a key are still to be dropped.
type counts struct{ requests, answers int }

// Requests has the next n requests of an API key dropped, before anything is done about them.
func (d *Drops) Requests(key int16, n int) { d.add(key, counts{requests: n}) }

// Answers has the next n requests of an API key carried out, and their answers dropped: the client
// cannot know which of the two it was.
func (d *Drops) Answers(key int16, n int) { d.add(key, counts{answers: n}) }

func (d *Drops) add(key int16, more counts) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.next == nil {
		d.next = make(map[int16]*counts)
	}
	if d.next[key] == nil {
		d.next[key] = &counts{}
	}
	d.next[key].requests += more.requests
	d.next[key].answers += more.answers
}

// lost is what of a request is dropped.
type lost uint8

const (
	nothing lost = iota
	request
	answer
)

// take takes the next one of a key: what of it is dropped. d may be nil.
func (d *Drops) take(key int16) lost {
	if d == nil {
		return nothing
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	c := d.next[key]
	switch {
	case c == nil:
		return nothing
	case c.requests > 0:
		c.requests--
		return request
	case c.answers > 0:
		c.answers--
		return answer
	}
	return nothing
}

// Left is how many requests and answers of an API key are still to be dropped.
func (d *Drops) Left(key int16) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.next[key]; c != nil {
		return c.requests + c.answers
	}
	return 0
}
