package faultinject

import (
	"fmt"
	"sync"

	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// errDropped is the reason for closing a connection whose request or response was dropped.
var errDropped = fmt.Errorf("%w: dropped by fault injection", server.ErrUnavailable)

// Drops schedules requests and responses to drop. The server closes the connection instead of
// responding, which simulates a network failure. The zero value drops nothing.
type Drops struct {
	mu      sync.Mutex
	pending map[int16]*dropCounts // by API key
}

// dropCounts holds the remaining drops for one API key.
type dropCounts struct{ requests, responses int }

// DropRequests drops the next n requests with the API key before they execute.
func (d *Drops) DropRequests(key int16, n int) { d.add(key, dropCounts{requests: n}) }

// DropResponses executes the next n requests with the API key and drops their responses. The client
// cannot distinguish this from a dropped request.
func (d *Drops) DropResponses(key int16, n int) { d.add(key, dropCounts{responses: n}) }

func (d *Drops) add(key int16, delta dropCounts) {
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.pending == nil {
		d.pending = make(map[int16]*dropCounts)
	}
	if d.pending[key] == nil {
		d.pending[key] = &dropCounts{}
	}

	d.pending[key].requests += delta.requests
	d.pending[key].responses += delta.responses
}

func (d *Drops) cancelAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	clear(d.pending)
}

// dropAction specifies whether to drop a request, its response or neither.
type dropAction uint8

const (
	dropNone dropAction = iota
	dropRequest
	dropResponse
)

// nextAction consumes and returns the next scheduled drop for the API key. d may be nil.
func (d *Drops) nextAction(key int16) dropAction {
	if d == nil {
		return dropNone
	}

	d.mu.Lock()
	defer d.mu.Unlock()

	c := d.pending[key]
	switch {
	case c == nil:
		return dropNone
	case c.requests > 0:
		c.requests--
		return dropRequest
	case c.responses > 0:
		c.responses--
		return dropResponse
	}
	return dropNone
}

// Remaining returns the number of drops still scheduled for the API key.
func (d *Drops) Remaining(key int16) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	if c := d.pending[key]; c != nil {
		return c.requests + c.responses
	}
	return 0
}
