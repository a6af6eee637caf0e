package steady

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
)

const fixedTopic = "fixed"

// fixedClient sends explicit requests to node 1, which leads all partitions of fixedTopic. A
// regular client would size its requests by timing.
type fixedClient struct {
	traffic
	t       *fixedTarget
	broker  *kgo.Broker
	topicID [16]byte
	batch   batch.Batch

	// Only fetch and rewind use these fields.
	sessionID, sessionEpoch int32
	moved                   []kmsg.FetchRequestTopicPartition // since the previous request
}

// jsonValues are shared by all clusters, so that their batches compress equally.
var jsonValues = sync.OnceValue(func() (values [][]byte) {
	for range 128 {
		values = append(values, newJSONRecord(time.Now()).Value)
	}
	return values
})

// newFixedClient creates fixedTopic and connects to its leader.
func (t *fixedTarget) newFixedClient(tr traffic) *fixedClient {
	replicas := []int32{1, 2, 3}[:len(t.nodes())]
	t.cluster.CreateTopicAt(fixedTopic, slices.Repeat([][]int32{replicas}, int(tr.partitions))...)

	if tr.retention {
		altered, err := t.admin.AlterTopicConfigs(t.ctx, []kadm.AlterConfig{
			{Name: "retention.bytes", Value: new(fmt.Sprint(8 * MiB))},
			{Name: "segment.bytes", Value: new(fmt.Sprint(MiB))},
		}, fixedTopic)
		t.check(err, "set the retention")
		t.check(altered[0].Err, "set the retention")
	}

	c := &fixedClient{traffic: tr, t: t}
	c.connect()
	c.buildBatch()
	return c
}

// connect waits until node 1 serves all partitions, and opens new connections to it.
func (c *fixedClient) connect() {
	c.topicID = c.t.cluster.WaitTopic(fixedTopic, "preferred leaders", func(topic kmsg.MetadataResponseTopic) error {
		for _, p := range topic.Partitions {
			if p.Leader != 1 {
				return fmt.Errorf("node %d leads partition %d", p.Leader, p.Partition)
			}
		}
		return nil
	}).TopicID
	c.t.listOffsets(fixedTopic, c.t.admin.ListEndOffsets)

	leader := c.t.nodes()[0]
	options := []kgo.Opt{kgo.SeedBrokers(leader.Addr())}
	if c.tls {
		options = []kgo.Opt{kgo.SeedBrokers(leader.TLSAddr()), kgo.DialTLSConfig(c.t.tls)}
	}
	cl := c.t.newClient(append(options, kgo.ProduceRequestTimeout(requestTimeout), kgo.DisableClientMetrics())...)
	c.t.Cleanup(cl.Close)
	c.broker = cl.SeedBrokers()[0]
}

func (c *fixedClient) buildBatch() {
	records := make([]batch.Record, c.records)
	now := time.Now().UnixMilli()
	for i := range records {
		records[i] = batch.Record{Offset: int64(i), Timestamp: now, Value: newRecord(recordBytes).Value}
		if c.zstd {
			records[i].Value = jsonValues()[i]
		}
	}
	c.batch = batch.Build(records)

	if c.zstd {
		var err error
		c.batch, err = c.batch.Recompress(int8(kgo.CodecZstd))
		c.t.check(err, "compress a batch")
	}

	if c.idempotent {
		id, epoch, err := c.t.cluster.Client().ProducerID(c.t.ctx)
		c.t.check(err, "allocate a producer ID")
		c.batch.SetProducer(id, epoch, 0)
		c.batch.SetCRC()
	}
}

// produce appends the batch to each of the first n partitions in one request with acks=all. All
// calls must pass the same n.
func (c *fixedClient) produce(n int32) {
	topic := kmsg.ProduceRequestTopic{Topic: fixedTopic, TopicID: c.topicID}
	for p := range n {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: c.batch})
	}

	req := kmsg.NewPtrProduceRequest()
	req.Acks = -1
	req.TimeoutMillis = int32(requestTimeout.Milliseconds())
	req.Topics = append(req.Topics, topic)

	resp, err := req.RequestWith(c.t.ctx, c.broker)
	c.t.check(err, "produce")
	for _, p := range resp.Topics[0].Partitions {
		c.t.check(kerr.ErrorForCode(p.ErrorCode), "produce")
	}

	// The batch is reused, so it needs the next sequence number. The broker would otherwise treat
	// it as a retry and append nothing.
	if c.idempotent {
		c.batch.SetProducer(c.batch.ProducerID(), c.batch.ProducerEpoch(), c.batch.LastSequence()+1)
		c.batch.SetCRC()
	}
}

// rewind moves the fetch position of all partitions to offset 0.
func (c *fixedClient) rewind() {
	c.moved = nil
	for p := range c.partitions {
		c.seek(p, 0)
	}
}

func (c *fixedClient) seek(partition int32, offset int64) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = partition
	p.FetchOffset = offset
	p.PartitionMaxBytes = MiB
	c.moved = append(c.moved, p)
}

// fetch sends at least one request in an incremental fetch session, and continues until it has
// received the given number of batches. It may run on any goroutine, concurrently with produce.
func (c *fixedClient) fetch(batches int) error {
	for {
		req := kmsg.NewPtrFetchRequest()
		req.SessionID, req.SessionEpoch = c.sessionID, c.sessionEpoch
		req.MinBytes, req.MaxBytes = 1, 50*MiB // the defaults of the Java client
		if batches > 0 {
			req.MaxWaitMillis = int32(requestTimeout.Milliseconds())
		}
		req.Topics = []kmsg.FetchRequestTopic{{Topic: fixedTopic, TopicID: c.topicID, Partitions: c.moved}}

		resp, err := req.RequestWith(c.t.ctx, c.broker)
		if err != nil {
			return err
		}

		received, err := c.advance(resp)
		if err != nil || received == batches {
			return err
		}
		if received == 0 || received > batches {
			return fmt.Errorf("received %d batches, want %d", received, batches)
		}
		batches -= received
	}
}

// advance updates the session from a response and returns the number of batches in it.
func (c *fixedClient) advance(resp *kmsg.FetchResponse) (batches int, err error) {
	c.sessionID = resp.SessionID
	c.sessionEpoch++
	c.moved = nil

	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return 0, fmt.Errorf("partition %d: %w", p.Partition, err)
			}

			var last batch.Batch
			for b, rest, ok := batch.Next(p.RecordBatches); ok; b, rest, ok = batch.Next(rest) {
				last = b
				batches++
			}
			if last != nil {
				c.seek(p.Partition, last.NextOffset())
			}
		}
	}

	return batches, kerr.ErrorForCode(resp.ErrorCode)
}
