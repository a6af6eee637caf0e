//go:build diagnosis

package cli

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// flow is the traffic of one client in one direction of a topic.
type flow struct {
	bytes, records tally
	last           period // of the latest successful request
}

func (f *flow) add(i increment, bytes, records int) {
	if !i.uncertain {
		f.last = i.period
	}
	i.amount = float64(bytes)
	f.bytes = append(f.bytes, i)
	i.amount = float64(records)
	f.records = append(f.records, i)
}

// flows holds the traffic of each topic.
type flows map[string]*flow

func (f flows) of(topic string) *flow {
	if f[topic] == nil {
		f[topic] = &flow{}
	}
	return f[topic]
}

// meteredClient enters its traffic in the ledger. One goroutine at a time may use it.
type meteredClient struct {
	*kgo.Client
	l       *ledger
	batches chan writtenBatch

	// Guarded by ledger.mu.
	written, read                  flows
	requests, failures, throttleMS tally
	connects, disconnects          tally
	produceRequests                int
	throttled                      period // the latest throttle time
}

type writtenBatch struct {
	node           int32
	bytes, records int
}

func (l *ledger) newClient(id string, options ...kgo.Opt) *meteredClient {
	c := &meteredClient{l: l, batches: make(chan writtenBatch, maxBatchRecords), written: flows{}, read: flows{}}
	c.Client = l.cluster.Client(append(options, kgo.ClientID(id), kgo.WithHooks(c), kgo.DisableClientMetrics(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	l.record(func() { l.clients[id] = c })
	return c
}

// Limits of a batch that a client reads.
const (
	maxBatchRecords = 200
	maxBatchBytes   = 16 << 10
)

// count adds an amount that the broker counts at about the present time.
func (c *meteredClient) count(t *tally, broker kgo.BrokerMetadata, i increment) {
	for _, n := range c.l.cluster.Nodes { // A seed broker has no node ID.
		if n.Ports.Kafka == int(broker.Port) {
			i.node = n.ID
		}
	}
	c.l.record(func() { *t = append(*t, i) })
}

func (c *meteredClient) OnBrokerConnect(broker kgo.BrokerMetadata, took time.Duration, _ net.Conn, err error) {
	c.count(&c.connects, broker, increment{period: periodSince(time.Now().Add(-took)), amount: 1, uncertain: err != nil})
}

func (c *meteredClient) OnBrokerDisconnect(broker kgo.BrokerMetadata, _ net.Conn) {
	c.count(&c.disconnects, broker, increment{period: periodSince(time.Now()), amount: 1})
}

func (c *meteredClient) OnBrokerE2E(broker kgo.BrokerMetadata, key int16, e2e kgo.BrokerE2E) {
	isLogin := key == kmsg.ApiVersions.Int16() || key == kmsg.SASLHandshake.Int16() ||
		key == kmsg.SASLAuthenticate.Int16()
	c.count(&c.requests, broker, increment{
		period: periodSince(time.Now().Add(-e2e.DurationE2E())), amount: 1, uncertain: isLogin || e2e.Err() != nil,
	})
	if key == kmsg.Produce.Int16() {
		c.l.record(func() { c.produceRequests++ })
	}
}

func (c *meteredClient) OnBrokerThrottle(broker kgo.BrokerMetadata, d time.Duration, _ bool) {
	throttled := period{begin: time.Now(), end: time.Now().Add(d)}
	c.count(&c.throttleMS, broker, increment{period: throttled, amount: float64(d.Milliseconds())})
	c.l.record(func() { c.throttled = throttled })
}

func (c *meteredClient) OnProduceBatchWritten(broker kgo.BrokerMetadata, _ string, _ int32, m kgo.ProduceBatchMetrics) {
	c.batches <- writtenBatch{node: broker.NodeID, bytes: batchHeaderBytes + m.CompressedBytes, records: m.NumRecords}
}

// write appends n records with the keys 0 to n-1.
func (c *meteredClient) write(ctx context.Context, p *partitionLog, n, valueBytes int, timestamp time.Time) error {
	c.l.operations.RLock()
	defer c.l.operations.RUnlock()

	records := make([]*kgo.Record, n)
	for i := range records {
		records[i] = &kgo.Record{
			Topic: p.topic.name, Partition: p.index, Timestamp: timestamp,
			Key: []byte{byte(i)}, Value: make([]byte, valueBytes),
		}
	}

	begin := time.Now()
	if err := c.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	at := periodSince(begin)

	var batches []writtenBatch
	for remaining := n; remaining > 0; {
		b := <-c.batches
		batches = append(batches, b)
		remaining -= b.records
	}

	c.l.record(func() {
		retries := c.produceRequests - len(batches)
		c.produceRequests = 0
		written := c.written.of(p.topic.name)
		for _, b := range batches {
			p.append(at, b.records, b.bytes, true)
			written.add(increment{period: at, node: b.node}, b.bytes, b.records)

			// A node also counts a duplicate, and a batch whose replication fails.
			for node := range c.l.started {
				if retries > 0 {
					written.add(increment{period: at, node: node, uncertain: true}, retries*b.bytes, retries*b.records)
				}
			}
		}
	})
	return nil
}

// fetch reads the batch that contains offset, or the next batch. It returns nil at the log end.
func (c *meteredClient) fetch(ctx context.Context, p *partitionLog, offset int64) (b batch.Batch, err error) {
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.Partition = p.index
	partition.FetchOffset = offset
	partition.PartitionMaxBytes = 1
	request := kmsg.NewPtrFetchRequest()
	request.Topics = []kmsg.FetchRequestTopic{
		{Topic: p.topic.name, TopicID: p.topic.id, Partitions: []kmsg.FetchRequestTopicPartition{partition}},
	}

	_, err = c.readFromLeader(ctx, p, func(leader *kgo.Broker) ([]byte, error) {
		response, err := request.RequestWith(ctx, leader)
		if err != nil {
			return nil, err
		}
		got := response.Topics[0].Partitions[0]
		b, _, _ = batch.Next(got.RecordBatches)
		return got.RecordBatches, kerr.ErrorForCode(got.ErrorCode)
	})
	return b, err
}

// readFromLeader calls read once, and counts the batches that it returns. Unlike a consumer of
// franz-go, it neither prefetches nor discards responses, so the ledger knows every read.
func (c *meteredClient) readFromLeader(
	ctx context.Context, p *partitionLog, read func(*kgo.Broker) ([]byte, error),
) (*kgo.Broker, error) {
	c.l.operations.RLock()
	defer c.l.operations.RUnlock()

	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &p.topic.name}}
	metadata, err := request.RequestWith(ctx, c)
	if err != nil {
		return nil, err
	}
	node := int32(-1)
	for _, described := range metadata.Topics[0].Partitions {
		if described.Partition == p.index {
			node = described.Leader
		}
	}
	if node < 0 {
		return nil, kerr.LeaderNotAvailable
	}

	leader := c.Broker(int(node))
	begin := time.Now()
	data, err := read(leader)
	i := increment{period: periodSince(begin), node: node, amount: 1}

	records := 0
	for b, rest, ok := batch.Next(data); ok; b, rest, ok = batch.Next(rest) {
		if !b.Control() {
			records += int(b.Count())
		}
	}

	c.l.record(func() {
		switch {
		case err == nil:
			c.read.of(p.topic.name).add(i, len(data), records)
			p.topic.lastRead = i.period
		case errors.As(err, new(*kerr.Error)):
			c.failures = append(c.failures, i)
		default:
			i.uncertain = true
			c.read.of(p.topic.name).add(i, maxBatchBytes, maxBatchRecords)
		}
	})
	return leader, err
}

// readTo reads the batches that contain the offsets from the log start up to end.
func (c *meteredClient) readTo(p *partitionLog, end int64) {
	for offset := p.start; offset < end; {
		polltest.Eventually(c.l.t, "read "+p.String(), func(ctx context.Context) error {
			b, err := c.fetch(ctx, p, offset)
			if err == nil && b != nil {
				offset = b.NextOffset()
			}
			return err
		})
	}
}
