package replica

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// EndTransaction requests that the leader append a commit or abort marker for a producer's
// transaction.
type EndTransaction struct {
	Marker batch.Marker
	// Version is the producer's transaction protocol version; see partition.StageMarker.
	Version int8
	// Epoch is the leader epoch at send time. It fences markers delayed across leader changes,
	// which could otherwise end the next transaction.
	Epoch int32
	// Done is called exactly once, with nil if the marker is committed. INVALID_PRODUCER_EPOCH and
	// TRANSACTION_COORDINATOR_FENCED are not retriable: the transaction is no longer open on this
	// partition. Done must not block.
	Done func(*protocol.Error)
}

func (m *EndTransaction) stage(c *partitionHandler) {
	if m.Epoch != c.epoch {
		m.reject(notLeader(0))
		return
	}
	c.verifier.onMarker(m.Marker, m.Version)
	until, err := c.machine.StageMarker(m.Marker, m.Version, c.producers.unreservedLimit(), c.now())
	switch {
	case err == nil && until <= c.machine.HighWatermark():
		c.checks.add(func() { m.Done(nil) }, m.reject)
	case err == nil:
		c.awaitCommit(pendingAppend{until: until, done: func(a AppendResult) { m.Done(a.Err) }})
	case err.Kafka == kerr.NotLeaderForPartition:
		m.Done(err)
	default: // a stale leader may be unaware of the open transaction
		c.checks.add(func() { m.Done(err) }, m.reject)
	}
}

func (m *EndTransaction) reject(cause *protocol.Error) { m.Done(cause) }

// OnUndelivered implements actors.Request.
func (m *EndTransaction) OnUndelivered() { m.reject(notLeader(0)) }
