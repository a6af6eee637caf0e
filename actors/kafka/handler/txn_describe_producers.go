package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// describeProducers returns the producer state and open transactions of local replicas (KIP-664).
// Followers also respond, because clients can target a specific node. Duplicate partitions are
// removed, since each may have tens of thousands of producers.
func describeProducers(c *Call) {
	request := c.Body.(*kmsg.DescribeProducersRequest)
	r := request.ResponseKind().(*kmsg.DescribeProducersResponse)
	r.Topics = make([]kmsg.DescribeProducersResponseTopic, len(request.Topics))

	seen := make(partitionSet)
	requested := 1 // The extra count is released once all queries have started.
	for i := range request.Topics {
		t := &request.Topics[i]
		t.Partitions = seen.insertAll(t.Topic, t.Partitions)
		requested += len(t.Partitions)
	}

	all := &resultCollector{remaining: requested, done: func() { c.Respond(r) }}
	for i, t := range request.Topics {
		out := &r.Topics[i]
		*out = kmsg.NewDescribeProducersResponseTopic()
		out.Topic = t.Topic
		out.Partitions = make([]kmsg.DescribeProducersResponseTopicPartition, len(t.Partitions))
		for j, n := range t.Partitions {
			c.queryProducerStates(t.Topic, n, func(states []partition.ProducerState, err *protocol.Error) {
				all.collect(func() { out.Partitions[j] = describeProducersEntry(n, states, err) })
			})
		}
	}

	all.collect(func() {})
}

// queryProducerStates authorizes the topic and requests the producer state from the local replica.
// It calls done exactly once.
func (c *Call) queryProducerStates(topic string, n int32, done func([]partition.ProducerState, *protocol.Error)) {
	t, err := c.Topic(topic, metadata.TopicID{}, false, authz.Read)
	if err != nil {
		done(nil, err)
		return
	}
	p, err := partitionOf(t, n)
	if err != nil {
		done(nil, err)
		return
	}

	ref := c.Cluster.Replica(p.RaftGroup)
	if ref == nil {
		done(nil, errNotLeader(p))
		return
	}
	ref.Send(&replica.DescribeProducers{Done: done})
}

func describeProducersEntry(
	n int32, states []partition.ProducerState, err *protocol.Error,
) kmsg.DescribeProducersResponseTopicPartition {
	out := kmsg.NewDescribeProducersResponseTopicPartition()
	out.Partition = n
	out.ActiveProducers = []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	if err != nil {
		out.ErrorCode = err.Kafka.Code
		out.ErrorMessage = protocol.Detail(err)
		return out
	}

	for _, s := range states {
		p := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		p.ProducerID = s.ID
		p.ProducerEpoch = int32(s.Epoch)
		p.LastSequence = s.LastSequence
		p.LastTimestamp = s.LastTimestamp
		p.CoordinatorEpoch = s.CoordinatorEpoch
		p.CurrentTxnStartOffset = s.TransactionStart
		out.ActiveProducers = append(out.ActiveProducers, p)
	}
	return out
}
