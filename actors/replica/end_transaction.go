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

func (t *EndTransaction) stage(handler *partitionHandler) {
	if t.Epoch != handler.epoch {
		t.reject(notLeader(0))
		return
	}

	handler.verifier.onMarker(t.Marker, t.Version)
	producerLimit := handler.producers.unreservedLimit(&handler.producerUsage)
	until, err := handler.machine.StageMarker(t.Marker, t.Version, producerLimit, handler.now())

	switch {
	case err == nil && until <= handler.machine.HighWatermark():
		// There is no entry to wait for, so no commit will prove that this replica still leads. A
		// stale leader could report success for a transaction that is open on its successor.
		handler.checks.add(func() { t.Done(nil) }, t.reject)
	case err == nil:
		handler.awaitCommit(pendingAppend{until: until, done: func(a AppendResult) { t.Done(a.Err) }})
	case err.Kafka == kerr.NotLeaderForPartition:
		t.Done(err)
	default: // a stale leader may be unaware of the open transaction
		handler.checks.add(func() { t.Done(err) }, t.reject)
	}
}

func (t *EndTransaction) reject(cause *protocol.Error) { t.Done(cause) }

// OnUndelivered implements actors.Request.
func (t *EndTransaction) OnUndelivered() { t.reject(notLeader(0)) }
