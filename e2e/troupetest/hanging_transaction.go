package troupetest

import (
	"time"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// InjectHangingTransaction opens a transaction in a partition without a coordinator's knowledge,
// with a start time of one hour ago. Clients cannot create this state; it arises when a coordinator
// loses its log in a recovery.
func (c *Cluster) InjectHangingTransaction(topic string, partition int32, producerID int64) {
	c.t.Helper()
	c.recordEvent("InjectHangingTransaction", topic, partition, producerID)

	b := batch.Build([]batch.Record{{Value: []byte("x"), Timestamp: time.Now().Add(-time.Hour).UnixMilli()}})
	b.SetProducer(producerID, 0, 0)
	b.SetTransaction(true, false)

	leader := hooks.Node(c.Broker(c.LeaderOf(topic, partition)))
	done := make(chan replica.AppendResult, 1)
	leader.Replica(leader.Image().Partition(topic, partition).RaftGroup).Append(&replica.AppendRequest{
		Batches: b, Epoch: -1, Done: func(a replica.AppendResult) { done <- a },
	})
	if a := <-done; a.Err != nil {
		c.t.Fatalf("troupetest: cannot inject hanging transaction into %s: %v", partitionName(topic, partition), a.Err)
	}
}
