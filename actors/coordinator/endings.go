package coordinator

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// EndTransaction ends a producer's transaction in a partition of __consumer_offsets that this node
// coordinates, and tells done once the marker is committed; see group.Coordinator.EndTransaction.
func EndTransaction(groups *Host[*group.Coordinator], partition int32, m batch.Marker, version int8, done func(*protocol.Error)) {
	end := func(_ int64, core *group.Coordinator) {
		core.EndTransaction(m, version, func(err *kerr.Error) { done(notEnded(err, partition, m)) })
	}
	groups.At(partition, false, func(now int64, core *group.Coordinator) {
		if core.Open(m.ProducerID) {
			end(now, core)
			return
		}
		// That there is nothing to end is for the one to say that coordinates now: another may have taken
		// what belongs to the transaction.
		groups.At(partition, true, end, done)
	}, done)
}

// notEnded says why a transaction is not known to be ended; nil for nil.
func notEnded(err *kerr.Error, partition int32, m batch.Marker) *protocol.Error {
	if err == nil {
		return nil
	}
	return protocol.Errorf(err, "the transaction of producer %d is not ended in partition %d of %s", m.ProducerID, partition, metadata.ConsumerOffsets)
}
