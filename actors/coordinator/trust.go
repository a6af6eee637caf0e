package coordinator

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// trustedFor is how long a coordinator answers from what it knows after it was last certain that
// its replica leads. One that was deposed does not know it if it stood still, or was cut off: it
// would tell members that they have what the next one gives to others. The next one begins sessions
// as much later, so that nobody loses anything within a session of any answer.
const trustedFor = time.Second

// leads notes that this replica led at a moment, as a majority has said since.
func (c *coordinator[C]) leads(at time.Time) {
	if at.After(c.led) {
		c.led = at
	}
}

// trust has the answers of the core leave at once, or wait until a majority has said that this
// replica leads, if none has for a while.
func (c *coordinator[C]) trust() {
	if c.options.Runtime.Now().Sub(c.led) <= trustedFor {
		c.core.Confirm(nil)
	} else {
		c.core.Confirm(c.ask)
	}
}

// ask calls done when the other replicas have said that this one leads.
func (c *coordinator[C]) ask(done func(*kerr.Error)) {
	c.confirm(&request[C]{
		run:    func(int64, C) { done(nil) },
		refuse: func(err *protocol.Error) { done(coordination.Translate(err)) },
	})
}

// confirm runs a request when the other replicas have said that this one leads.
func (c *coordinator[C]) confirm(m *request[C]) {
	now := c.options.Runtime.Now()
	c.unsure = append(c.unsure, m)
	c.ref.Send(&replica.ConfirmLeadership{Epoch: c.epoch, Done: func(err *protocol.Error) { c.send(&confirmed[C]{m, now, err}) }})
}

// confirmed runs a request after the replica is sure to have led: the core knows all that was
// acknowledged before the request came. Of a core that was abandoned nobody waits.
func (c *coordinator[C]) confirmed(m *confirmed[C]) {
	at := slices.Index(c.unsure, m.request)
	if at < 0 {
		return
	}
	c.unsure = slices.Delete(c.unsure, at, at+1)
	if m.err != nil {
		m.request.refuse(errNotCoordinator)
		return
	}
	c.leads(m.asked)
	c.core.Confirm(nil) // that was just done
	m.request.run(c.now(), c.core)
}
