package handler

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// describeProducers tells which producers the replicas of partitions on this node remember, and
// whose transaction is open there (KIP-664). Clients ask leaders, unless they name a node. Each
// partition is told once, however often it is named: it may remember tens of thousands.
func describeProducers(c *Call) {
	request := c.Body.(*kmsg.DescribeProducersRequest)
	r := request.ResponseKind().(*kmsg.DescribeProducersResponse)
	r.Topics = make([]kmsg.DescribeProducersResponseTopic, len(request.Topics))
	requested, named := 1, make(mentions) // one more than there are, for what begins them all
	for i := range request.Topics {
		t := &request.Topics[i]
		t.Partitions = named.once(t.Topic, t.Partitions)
		requested += len(t.Partitions)
	}
	all := &resultCollector{remaining: requested, done: func() { c.Respond(r) }}
	for i, t := range request.Topics {
		out := &r.Topics[i]
		*out = kmsg.NewDescribeProducersResponseTopic()
		out.Topic, out.Partitions = t.Topic, make([]kmsg.DescribeProducersResponseTopicPartition, len(t.Partitions))
		for j, n := range t.Partitions {
			c.askProducers(t.Topic, n, func(states []partition.ProducerState, err *protocol.Error) {
				all.collect(func() { out.Partitions[j] = describedProducers(n, states, err) })
			})
		}
	}
	all.collect(func() {})
}

// askProducers asks the replica of a partition that is here. done is called once.
func (c *Call) askProducers(topic string, n int32, done func([]partition.ProducerState, *protocol.Error)) {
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

func describedProducers(n int32, states []partition.ProducerState, err *protocol.Error) kmsg.DescribeProducersResponseTopicPartition {
	out := kmsg.NewDescribeProducersResponseTopicPartition()
	out.Partition, out.ActiveProducers = n, []kmsg.DescribeProducersResponseTopicPartitionActiveProducer{}
	if err != nil {
		out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		return out
	}
	for _, s := range states {
		p := kmsg.NewDescribeProducersResponseTopicPartitionActiveProducer()
		p.ProducerID, p.ProducerEpoch, p.LastSequence, p.LastTimestamp = s.ID, int32(s.Epoch), s.LastSequence, s.LastTimestamp
		p.CoordinatorEpoch, p.CurrentTxnStartOffset = s.CoordinatorEpoch, s.TransactionStart
		out.ActiveProducers = append(out.ActiveProducers, p)
	}
	return out
}
