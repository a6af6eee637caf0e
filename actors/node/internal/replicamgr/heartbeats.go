package replicamgr

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// heartbeatBatcher collects the heartbeats of idle replicas into one batch per peer.
type heartbeatBatcher struct {
	batches  []heartbeatBatch
	capacity int // initial capacity of each batch
}

type heartbeatBatch struct {
	node     metadata.NodeID
	messages []transport.RaftMessage
}

// add appends a heartbeat to its destination's batch.
func (b *heartbeatBatcher) add(s storage.RaftGroupID, heartbeat replica.IdleHeartbeat) {
	i := 0
	for i < len(b.batches) && b.batches[i].node != heartbeat.To {
		i++
	}
	if i == len(b.batches) {
		messages := make([]transport.RaftMessage, 0, b.capacity)
		b.batches = append(b.batches, heartbeatBatch{node: heartbeat.To, messages: messages})
	}

	b.batches[i].messages = append(b.batches[i].messages, transport.RaftMessage{
		RaftGroup: s, Message: heartbeat.Message, Wire: heartbeat.Wire,
	})
}

// send sends all batches and returns the size of the largest.
func (b *heartbeatBatcher) send(tr transport.Transport) (maxBatch int) {
	for _, batch := range b.batches {
		if tr.Up(batch.node) { // a send failure would wake every replica in the batch
			tr.SendHeartbeats(batch.node, batch.messages)
		}
		maxBatch = max(maxBatch, len(batch.messages))
	}
	return maxBatch
}
