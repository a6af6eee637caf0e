package server

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	maxOverloadDelay     = 400 * time.Millisecond
	overloadPollInterval = 20 * time.Millisecond
	// minOverloadReadTime separates two delays of a connection. Without it, a client that sends one
	// request per partition would be limited to a few requests per second.
	minOverloadReadTime = 20 * time.Millisecond
)

// delayIfOverloaded delays a Produce request until the overload ends, for at most maxOverloadDelay.
// The producer accumulates larger batches in the meantime, which cost less CPU time per record.
func (c *conn) delayIfOverloaded(key kmsg.Key) {
	overloaded := c.server.options.Overloaded
	if key != kmsg.Produce || overloaded == nil || !overloaded() || time.Now().Before(c.nextOverloadDelay) {
		return
	}

	for start := time.Now(); overloaded() && time.Since(start) < maxOverloadDelay; {
		select {
		case <-time.After(overloadPollInterval):
		case <-c.closed:
			return
		case <-c.server.stopping:
			return
		}
	}

	c.nextOverloadDelay = time.Now().Add(minOverloadReadTime)
}
