package troupetest

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// Hang has a transaction open in a partition since an hour, of which no coordinator knows: as after
// a recovery in which its coordinator lost its log. No client can bring it about.
func (c *Cluster) Hang(topic string, partition int32, producer int64) {
	c.t.Helper()
	c.note("Hang", topic, partition, producer)
	b := batch.Build([]batch.Record{{Value: []byte("x"), Timestamp: time.Now().Add(-time.Hour).UnixMilli()}})
	b.SetProducer(producer, 0, 0)
	b.SetTransaction(true, false)
	leader := c.Broker(c.LeaderOf(topic, partition)).Node()
	done := make(chan replica.AppendResult, 1)
	leader.Replica(leader.Image().Partition(topic, partition).RaftGroup).Append(&replica.AppendRequest{Batches: b, Epoch: -1, Done: func(a replica.AppendResult) { done <- a }})
	if a := <-done; a.Err != nil {
		c.t.Fatalf("troupetest: no transaction hangs in %s: %v", name(topic, partition), a.Err)
	}
}
