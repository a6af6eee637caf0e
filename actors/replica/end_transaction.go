package replica

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// EndTransaction asks the leader to write the marker that ends a producer's transaction.
type EndTransaction struct {
	Marker batch.Marker
	// Version is that of transactions by which the producer works; see partition.StageMarker.
	Version int8
	// Epoch is the leader epoch in which it was sent. A marker that waited while others led could end
	// the next transaction.
	Epoch int32
	// Done is called exactly once, nil when the marker is committed. INVALID_PRODUCER_EPOCH and
	// TRANSACTION_COORDINATOR_FENCED are final: the transaction is not open here any more. It must not
	// block.
	Done func(*protocol.Error)
}

func (m *EndTransaction) stage(c *records) {
	if m.Epoch != c.epoch {
		m.refuse(notLeader(0))
		return
	}
	c.joins.ended(m.Marker, m.Version)
	until, err := c.machine.StageMarker(m.Marker, m.Version, c.producers.forAll(), c.now())
	switch {
	case err == nil && until <= c.machine.HighWatermark():
		c.checks.add(func() { m.Done(nil) }, m.refuse)
	case err == nil:
		c.wait(waiting{until: until, done: func(a Appended) { m.Done(a.Err) }})
	case err.Kafka == kerr.NotLeaderForPartition:
		m.Done(err)
	default: // a leader that was deposed and does not know it may lack what is open
		c.checks.add(func() { m.Done(err) }, m.refuse)
	}
}

func (m *EndTransaction) refuse(cause *protocol.Error) { m.Done(cause) }

// OnUndelivered implements actors.Asking.
func (m *EndTransaction) OnUndelivered() { m.refuse(notLeader(0)) }
