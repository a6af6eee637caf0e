package coordinator

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// EndTransaction writes a transaction marker to a local __consumer_offsets partition and calls done
// when it commits or fails. See group.Coordinator.EndTransaction.
func EndTransaction(
	groups *Host[*group.Coordinator], partition int32, m batch.Marker, version int8, done func(*protocol.Error),
) {
	end := func(_ int64, machine *group.Coordinator) {
		machine.EndTransaction(m, version, func(err *kerr.Error) { done(wrapEndTxnError(err, partition, m)) })
	}

	groups.DoAtPartition(partition, false, func(now int64, machine *group.Coordinator) {
		if machine.HasOpenTransaction(m.ProducerID) {
			end(now, machine)
			return
		}

		// Confirm leadership before reporting that no transaction is open, because a newer
		// coordinator may have accepted its offsets.
		groups.DoAtPartition(partition, true, end, done)
	}, done)
}

// wrapEndTxnError adds the producer and partition to err. It returns nil if err is nil.
func wrapEndTxnError(err *kerr.Error, partition int32, m batch.Marker) *protocol.Error {
	if err == nil {
		return nil
	}
	return protocol.Errorf(err, "failed to end the transaction of producer %d in partition %d of %s",
		m.ProducerID, partition, metadata.ConsumerOffsets)
}
