package handler_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
	_ "github.com/troupe-mq/troupe/storage/storagetest/racetest" // protoactor races on the gRPC logger
)

// startNode starts a single-node cluster and returns the node and its Kafka address.
func startNode(t testing.TB) (*node.Node, string) {
	t.Helper()
	const anywhere = "127.0.0.1:0"
	level := &slog.LevelVar{}
	level.Set(slog.LevelError)
	env := node.DefaultEnv()
	env.Transport = func(transport.Options) (transport.Transport, error) {
		return transport.NewNetwork().NewTransport(1, func(err error) { panic(err) }), nil
	}
	n, err := node.StartWithEnv(env, node.Config{
		Level: level,
		ID:    1, Dir: t.TempDir(),
		Listeners: []node.Listener{{Name: "PLAINTEXT", Listen: anywhere, AdvertisedHost: "127.0.0.1"}},
		Control:   node.Endpoint{Listen: anywhere},
		Bulk:      node.Endpoint{Listen: anywhere},
		Settings:  map[string]string{"default.replication.factor": "1"},
		Logger:    slog.New(slog.DiscardHandler),
		Fatal:     func(err error) { panic(err) },
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { n.Stop() })
	t.Cleanup(func() { assertNothingInFlight(t, n) })
	polltest.Receive(t, "the node is ready", n.Ready())
	return n, n.Addresses().Listeners[0].Listen
}

// assertNothingInFlight waits for the node's in-flight counters to reach zero.
func assertNothingInFlight(t testing.TB, n *node.Node) {
	for end := polltest.LeakDeadline(); n.Status().InFlight.Outstanding() != "" &&
		!t.Failed(); <-time.After(time.Millisecond) {
		if time.Now().After(end) {
			t.Errorf("in-flight counters are nonzero after all clients disconnected: %s",
				n.Status().InFlight.Outstanding())
		}
	}
}

// hangTimeoutMillis is the timeout of requests that must not time out.
const hangTimeoutMillis = int32(polltest.HangTimeout / time.Millisecond)

// longPollMillis is the maximum wait of fetches that must return early. It exceeds
// polltest.HangTimeout, so a fetch that waits for it fails the test.
const longPollMillis = int32(time.Hour / time.Millisecond)

// cluster is a test fixture with a running node, a client and a single-partition topic.
type cluster struct {
	*testing.T
	*kgo.Client
	ctx     context.Context
	node    *node.Node
	address string
	topic   string
	id      [16]byte
}

func newCluster(t *testing.T, configs map[string]string) *cluster {
	t.Helper()
	c := &cluster{T: t, topic: "t"}
	c.node, c.address = startNode(t)
	c.ctx = polltest.Context(t)

	// The client does not consume, because its fetches would appear in the node's counters.
	c.Client = c.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))

	create, topic := kmsg.NewPtrCreateTopicsRequest(), kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = c.topic, 1, 1
	for name, value := range configs {
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = name, &value
		topic.Configs = append(topic.Configs, config)
	}
	create.Topics = append(create.Topics, topic)
	create.TimeoutMillis = hangTimeoutMillis
	created, err := create.RequestWith(c.ctx, c.Client)
	if err != nil || created.Topics[0].ErrorCode != 0 {
		t.Fatalf("create the topic: %v %+v", err, created)
	}
	c.id = created.Topics[0].TopicID
	return c
}

// newClient returns a client of the node. Its read timeout only detects hangs, because sendRequest
// does not retry.
func (c *cluster) newClient(options ...kgo.Opt) *kgo.Client {
	c.Helper()
	options = append(options, kgo.RequestTimeoutOverhead(polltest.HangTimeout))
	return clienttest.New(c.T, []string{c.address}, options...)
}

// sendRequest sends r to the broker using the version set in r, and returns the response.
func sendRequest[R kmsg.Response](c *cluster, r kmsg.Request) R {
	c.Helper()
	response, err := c.Broker(1).Request(c.ctx, fixedVersionRequest{r, r.GetVersion()})
	if err != nil {
		c.Fatalf("%T: %v", r, err)
	}
	return response.(R)
}

// fixedVersionRequest prevents the client from negotiating a different request version.
type fixedVersionRequest struct {
	kmsg.Request
	version int16
}

func (f fixedVersionRequest) SetVersion(int16)            { f.Request.SetVersion(f.version) }
func (f fixedVersionRequest) MaxVersion() int16           { return f.version }
func (f fixedVersionRequest) ResponseKind() kmsg.Response { return f.Request.ResponseKind() }

// produce sends one batch and returns the partition's result. It retries until a leader is elected.
func (c *cluster) produce(version int16, acks int16, records []byte) kmsg.ProduceResponseTopicPartition {
	c.Helper()
	for {
		r, topic, partition :=
			kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
		r.Version, r.Acks, r.TimeoutMillis = version, acks, hangTimeoutMillis
		topic.Topic, topic.TopicID = c.topic, c.id
		partition.Records = records
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		p := sendRequest[*kmsg.ProduceResponse](c, r).Topics[0].Partitions[0]
		if p.ErrorCode != kerr.NotLeaderForPartition.Code || c.ctx.Err() != nil {
			return p
		}
	}
}

func newRecords(n int) []batch.Record {
	records := make([]batch.Record, n)
	for i := range records {
		records[i] = batch.Record{Timestamp: time.Now().UnixMilli(), Value: fmt.Appendf(nil, "value %d", i)}
	}
	return records
}

func TestProduceAndFetchInEveryVersion(t *testing.T) {
	c := newCluster(t, nil)
	next := int64(0)
	for version := int16(3); version <= 13; version++ {
		got := c.produce(version, -1, batch.Build(newRecords(2)))
		if got.ErrorCode != 0 || got.BaseOffset != next || got.LogAppendTime != -1 {
			t.Fatalf("Produce v%d: %+v", version, got)
		}
		next += 2
	}
	for version := int16(4); version <= 18; version++ {
		p := c.fetch(version, 1, 1<<20)
		if p.ErrorCode != 0 || p.HighWatermark != next || p.PreferredReadReplica != -1 {
			t.Fatalf("Fetch v%d: %+v", version, p)
		}
		b, _, ok := batch.Next(p.RecordBatches)
		if !ok || b.BaseOffset() != 0 {
			t.Fatalf("Fetch v%d at offset 1 did not return the first batch", version)
		}
		if records, err := b.Records(); err != nil || string(records[1].Value) != "value 1" {
			t.Fatalf("Fetch v%d: %v %v", version, records, err)
		}
	}
}

// fetch sends a sessionless fetch for the test partition at offset.
func (c *cluster) fetch(version int16, offset int64, partitionMax int32) kmsg.FetchResponseTopicPartition {
	c.Helper()
	r, topic, partition := c.fetchRequest(version, offset)
	partition.PartitionMaxBytes = partitionMax
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	return sendRequest[*kmsg.FetchResponse](c, r).Topics[0].Partitions[0]
}

func (c *cluster) fetchRequest(
	version int16, offset int64,
) (*kmsg.FetchRequest, kmsg.FetchRequestTopic, kmsg.FetchRequestTopicPartition) {
	r, topic, partition := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	r.Version, r.MinBytes, r.MaxBytes, r.SessionEpoch = version, 1, 1<<20, -1
	topic.Topic, topic.TopicID = c.topic, c.id
	partition.FetchOffset, partition.PartitionMaxBytes = offset, 1<<20
	return r, topic, partition
}

func TestFetchNeverReturnsNullRecords(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	for offset, want := range map[int64]*kerr.Error{1: nil, 99: kerr.OffsetOutOfRange} {
		p := c.fetch(12, offset, 1<<20)
		if got := kerr.TypedErrorForCode(p.ErrorCode); got != want {
			t.Errorf("offset %d: %v, want %v", offset, got, want)
		}
		if p.RecordBatches == nil || len(p.RecordBatches) > 0 {
			t.Errorf("offset %d: records %v, want empty", offset, p.RecordBatches)
		}
	}
}

func TestFetchReturnsOversizedFirstBatch(t *testing.T) {
	c := newCluster(t, nil)
	for range 2 {
		if p := c.produce(9, -1, batch.Build(newRecords(10))); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	b, rest, ok := batch.Next(c.fetch(12, 0, 1).RecordBatches)
	if !ok || b.Count() != 10 || len(rest) > 0 {
		t.Fatalf("got valid batch %v with %d trailing bytes, want exactly one batch of 10 records", ok, len(rest))
	}
}

// Whole batches rarely fill the partition limit exactly. With a backlog, a fetch whose MinBytes
// equals that limit must still return immediately.
func TestFetchWithBacklogDoesNotWait(t *testing.T) {
	c := newCluster(t, nil)
	for range 3 {
		if p := c.produce(9, -1, batch.Build([]batch.Record{{Value: make([]byte, 600_000)}})); p.ErrorCode != 0 {
			t.Fatalf("%+v", p)
		}
	}
	for offset, wait := range []time.Duration{time.Hour, time.Hour, 100 * time.Millisecond} {
		r, topic, partition := c.fetchRequest(12, int64(offset))
		r.MaxWaitMillis, r.MinBytes, r.MaxBytes = int32(wait.Milliseconds()), 1<<20, 50<<20
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		begin := time.Now()
		got := sendRequest[*kmsg.FetchResponse](c, r).Topics[0].Partitions[0]
		// No backlog remains after the last batch, so that fetch waits.
		if took := time.Since(begin); took < wait != (offset < 2) || len(got.RecordBatches) < 600_000 {
			t.Errorf("from offset %d: %d bytes after %v", offset, len(got.RecordBatches), took)
		}
	}
}

func TestFetchWaitsForRecords(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	got := make(chan kmsg.FetchResponseTopicPartition, 1)
	go func() {
		r, topic, partition := c.fetchRequest(12, 1)
		r.MaxWaitMillis = longPollMillis
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		response, err := c.Broker(1).Request(c.ctx, fixedVersionRequest{r, 12})
		if err != nil {
			t.Error(err)
			close(got)
			return
		}
		got <- response.(*kmsg.FetchResponse).Topics[0].Partitions[0]
	}()
	select {
	case p := <-got:
		t.Fatalf("fetch returned before records were available: %+v", p)
	case <-time.After(100 * time.Millisecond):
	}
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	p := <-got
	if b, _, ok := batch.Next(p.RecordBatches); !ok || b.BaseOffset() != 1 {
		t.Fatalf("%+v", p)
	}
}

func TestFetchSessions(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	session := func(id, epoch int32, topics bool) *kmsg.FetchResponse {
		r, topic, partition := c.fetchRequest(13, 1)
		r.SessionID, r.SessionEpoch = id, epoch
		if topics {
			topic.Partitions = append(topic.Partitions, partition)
			r.Topics = append(r.Topics, topic)
		}
		return sendRequest[*kmsg.FetchResponse](c, r)
	}
	full := session(0, 0, true)
	if full.ErrorCode != 0 || full.SessionID == 0 || len(full.Topics) != 1 {
		t.Fatalf("initial fetch did not create a session: %+v", full)
	}
	if r := session(full.SessionID, 1, false); r.ErrorCode != 0 || len(r.Topics) != 0 {
		t.Fatalf("fetch without changes: got %+v, want no topics", r)
	}
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	if r := session(full.SessionID, 2, false); len(r.Topics) != 1 || len(r.Topics[0].Partitions[0].RecordBatches) == 0 {
		t.Fatalf("fetch after produce: got %+v, want records", r)
	}
	if r := session(full.SessionID, 7, false); r.ErrorCode != kerr.InvalidFetchSessionEpoch.Code {
		t.Fatalf("wrong epoch: got %v, want INVALID_FETCH_SESSION_EPOCH", kerr.ErrorForCode(r.ErrorCode))
	}
	if r := session(full.SessionID+1, 1, false); r.ErrorCode != kerr.FetchSessionIDNotFound.Code {
		t.Fatalf("unknown session: got %v, want FETCH_SESSION_ID_NOT_FOUND", kerr.ErrorForCode(r.ErrorCode))
	}
}

func TestProduceRejectsInvalidRequests(t *testing.T) {
	c := newCluster(t, map[string]string{
		"max.message.bytes":              "1000",
		"message.timestamp.after.max.ms": "1000",
		"min.insync.replicas":            "2",
	})
	c.addUnreachableReplica()
	good := batch.Build(newRecords(1))
	flipped := append([]byte{}, good...)
	flipped[len(flipped)-1] ^= 1
	old := append([]byte{}, good...)
	old[16] = 1
	future := batch.Build([]batch.Record{{Timestamp: time.Now().Add(time.Hour).UnixMilli()}})
	for name, test := range map[string]struct {
		acks    int16
		records []byte
		want    *kerr.Error
	}{
		"null":                    {1, nil, kerr.InvalidRecord},
		"a wrong checksum":        {1, flipped, kerr.CorruptMessage},
		"an old format":           {1, old, kerr.InvalidRecord},
		"two batches":             {1, append(append([]byte{}, good...), good...), kerr.InvalidRecord},
		"oversized batch":         {1, batch.Build(newRecords(200)), kerr.MessageTooLarge},
		"future timestamp":        {1, future, kerr.InvalidTimestamp},
		"acks 2":                  {2, good, kerr.InvalidRequiredAcks},
		"acks all, too few nodes": {-1, good, kerr.NotEnoughReplicas},
		"acks 1, too few nodes":   {1, good, nil},
	} {
		if got := c.produce(9, test.acks, test.records); kerr.TypedErrorForCode(got.ErrorCode) != test.want {
			t.Errorf("%s: %v, want %v", name, kerr.ErrorForCode(got.ErrorCode), test.want)
		}
	}
	c.topic = "missing"
	if got := c.produce(9, -1, good); got.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("got %v, want UNKNOWN_TOPIC_OR_PARTITION", kerr.ErrorForCode(got.ErrorCode))
	}
	c.id = [16]byte{1}
	if got := c.produce(13, -1, good); got.ErrorCode != kerr.UnknownTopicID.Code {
		t.Errorf("got %v, want UNKNOWN_TOPIC_ID", kerr.ErrorForCode(got.ErrorCode))
	}
}

// If a new producer's first batch fails with NOT_ENOUGH_REPLICAS, its pipelined second batch must
// not overtake it once the ISR is sufficient.
func TestNotEnoughReplicasPreservesOrder(t *testing.T) {
	const minISR = "min.insync.replicas"
	c := newCluster(t, map[string]string{minISR: "2"})
	c.addUnreachableReplica()
	send := func(sequence int32) *kerr.Error {
		b := batch.Build(newRecords(1))
		b.SetProducer(7, 0, sequence)
		return kerr.TypedErrorForCode(c.produce(9, -1, b).ErrorCode)
	}

	// An empty log would reject the second batch even without a record of the first.
	if code := c.produce(9, 1, batch.Build(newRecords(1))).ErrorCode; code != 0 {
		t.Fatalf("write with acks=1: got error code %d, want 0", code)
	}

	if err := send(0); err != kerr.NotEnoughReplicas {
		t.Fatalf("first batch: got %v, want NOT_ENOUGH_REPLICAS", err)
	}
	if err := c.setTopicConfig(minISR, "1"); err != nil {
		t.Fatal(err)
	}
	if err := send(1); err != kerr.RequestTimedOut {
		t.Errorf("second batch: got %v, want REQUEST_TIMED_OUT", err)
	}
	if err := send(1); err != kerr.OutOfOrderSequenceNumber {
		t.Errorf("retry of only the second batch: got %v, want OUT_OF_ORDER_SEQUENCE_NUMBER", err)
	}
	for sequence := range int32(2) {
		if err := send(sequence); err != nil {
			t.Errorf("retry of sequence %d failed: %v", sequence, err)
		}
	}
}

// A batch that is rejected before its topic exists must not be overtaken, although no replica has
// seen it and the new log is no longer empty.
func TestBatchRejectedWithoutReplicaPreservesOrder(t *testing.T) {
	c := newCluster(t, nil)
	send := func(producer int64, sequence int32) *kerr.Error {
		b := batch.Build(newRecords(1))
		b.SetProducer(producer, 0, sequence)
		return kerr.TypedErrorForCode(c.produce(13, -1, b).ErrorCode)
	}
	if err := send(1, 0); err != nil {
		t.Fatal(err)
	}

	c.id[0]++
	if err := send(7, 5); err != kerr.UnknownTopicID {
		t.Fatalf("first batch: got %v, want UNKNOWN_TOPIC_ID", err)
	}
	c.id[0]--

	if err := send(8, 5); err != nil {
		t.Errorf("producer without a rejection: %v", err)
	}
	for i, step := range []struct {
		sequence int32
		want     *kerr.Error
	}{
		{6, kerr.RequestTimedOut}, {5, kerr.RequestTimedOut},
		{6, kerr.RequestTimedOut}, {6, kerr.OutOfOrderSequenceNumber},
		{5, nil}, {6, nil},
	} {
		if err := send(7, step.sequence); err != step.want {
			t.Fatalf("step %d with sequence %d: got %v, want %v", i, step.sequence, err, step.want)
		}
	}
}

// A compacted topic rejects records with a null key, for every codec.
func TestCompactedTopicsRequireKeys(t *testing.T) {
	c := newCluster(t, map[string]string{"cleanup.policy": "compact,delete"})
	for codec := range int8(5) {
		for last, want := range map[string]*kerr.Error{"k": nil, "": kerr.InvalidRecord} {
			records := []batch.Record{
				{Timestamp: time.Now().UnixMilli(), Key: []byte{}, Value: []byte("an empty key is one")},
				{Value: []byte("v")},
			}
			if last != "" {
				records[1].Key = []byte(last)
			}
			b, err := batch.Build(records).Recompress(codec)
			if err != nil {
				t.Fatal(err)
			}
			if got := c.produce(9, -1, b); kerr.TypedErrorForCode(got.ErrorCode) != want {
				t.Errorf("codec %d, last key %q: %v, want %v", codec, last, kerr.ErrorForCode(got.ErrorCode), want)
			}
		}
	}
}

func TestProduceStampsAndRecompresses(t *testing.T) {
	c := newCluster(t, map[string]string{"message.timestamp.type": "LogAppendTime", "compression.type": "zstd"})
	before := time.Now().UnixMilli()
	p := c.produce(9, -1, batch.Build([]batch.Record{{Timestamp: 5, Value: []byte("v")}}))
	if p.ErrorCode != 0 || p.LogAppendTime < before {
		t.Fatalf("%+v", p)
	}
	b, err := batch.Check(c.fetch(12, 0, 1<<20).RecordBatches)
	if err != nil || !b.AppendTime() || b.MaxTimestamp() != p.LogAppendTime || b.Codec() != 4 {
		t.Fatalf("%v: codec %d, timestamp %d", err, b.Codec(), b.MaxTimestamp())
	}
}

func TestIdempotentProducerAndConsumer(t *testing.T) {
	c := newCluster(t, nil)
	consumer := c.newClient(kgo.ConsumeTopics(c.topic))

	const n = 500
	for i := range n {
		c.Produce(c.ctx, &kgo.Record{Topic: c.topic, Value: fmt.Appendf(nil, "%d", i)}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := c.Flush(c.ctx); err != nil {
		t.Fatal(err)
	}
	for next := 0; next < n; {
		for _, r := range consumer.PollFetches(c.ctx).Records() {
			if string(r.Value) != strconv.Itoa(next) || r.Offset != int64(next) {
				t.Fatalf("got value %s at offset %d, want %d", r.Value, r.Offset, next)
			}
			next++
		}
		if c.ctx.Err() != nil {
			t.Fatalf("received %d of %d records before the timeout", next, n)
		}
	}
}

func TestProducerIDsAreUnique(t *testing.T) {
	c := newCluster(t, nil)
	seen := make(map[int64]bool)
	for range 5 {
		for version := int16(0); version <= 5; version++ {
			r := kmsg.NewPtrInitProducerIDRequest()
			r.Version = version
			got := sendRequest[*kmsg.InitProducerIDResponse](c, r)
			if got.ErrorCode != 0 || got.ProducerID < 0 || got.ProducerEpoch != 0 || seen[got.ProducerID] {
				t.Fatalf("v%d: %+v", version, got)
			}
			seen[got.ProducerID] = true
		}
	}
}

func TestAcks0(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	conn.SetDeadline(polltest.Deadline())
	send := func(r kmsg.Request, version int16) {
		t.Helper()
		r.SetVersion(version)
		if _, err := conn.Write(kmsg.NewRequestFormatter().AppendRequest(nil, r, 7)); err != nil {
			t.Fatal(err)
		}
	}
	acks0Request := func(topicName string) *kmsg.ProduceRequest {
		r, topic, partition :=
			kmsg.NewPtrProduceRequest(), kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
		topic.Topic, partition.Records = topicName, batch.Build(newRecords(1))
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		return r
	}
	send(acks0Request(c.topic), 9)
	send(kmsg.NewPtrApiVersionsRequest(), 0)
	var response [8]byte
	if _, err := io.ReadFull(conn, response[:]); err != nil || response[7] != 7 {
		t.Fatalf("%x %v", response, err)
	}
	// The ApiVersions response is sent only after the preceding acks=0 request has committed.
	if p := c.fetch(12, 1, 1<<20); len(p.RecordBatches) == 0 {
		t.Fatalf("%+v", p)
	}
	send(acks0Request("missing"), 9)
	if _, err := io.Copy(io.Discard, conn); err != nil {
		t.Fatalf("a failure with acks=0 must close the connection: %v", err)
	}
}

// offsetAt sends a ListOffsets request for one timestamp.
func (c *cluster) offsetAt(version int16, timestamp int64) kmsg.ListOffsetsResponseTopicPartition {
	c.Helper()
	r, topic, partition :=
		kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
	r.Version, topic.Topic, partition.Timestamp, partition.CurrentLeaderEpoch = version, c.topic, timestamp, -1
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	return sendRequest[*kmsg.ListOffsetsResponse](c, r).Topics[0].Partitions[0]
}

func TestListOffsetsAndDeleteRecords(t *testing.T) {
	c := newCluster(t, nil)
	var records []batch.Record
	for i := range int64(10) {
		records = append(records, batch.Record{Timestamp: 1000 + (i*7%10)*10})
	}
	if p := c.produce(9, -1, batch.Build(records)); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	check := func(at, offset int64) {
		t.Helper()
		if got := c.offsetAt(11, at); got.ErrorCode != 0 || got.Offset != offset {
			t.Errorf("timestamp %d: %+v, want offset %d", at, got, offset)
		}
	}
	check(-1, 10)
	check(-2, 0)
	check(-3, 7) // 7*7%10 = 9
	check(-4, 0)
	check(-5, -1)
	check(1000, 0)
	check(1060, 1) // offset 1 is at 1070
	check(1091, -1)
	for version := int16(1); version <= 11; version++ {
		if got := c.offsetAt(version, -1); got.ErrorCode != 0 || got.Offset != 10 {
			t.Errorf("v%d: %+v", version, got)
		}
	}
	c.checkDeleteRecords(4, 4, 0)
	check(-2, 4)
	check(1090, 7)
	check(1000, 4)
	c.checkDeleteRecords(11, -1, kerr.OffsetOutOfRange.Code)
	c.checkDeleteRecords(-1, 10, 0)
	check(-2, 10)
}

func (c *cluster) checkDeleteRecords(offset, low int64, code int16) {
	c.Helper()
	r, topic, partition := kmsg.NewPtrDeleteRecordsRequest(), kmsg.NewDeleteRecordsRequestTopic(),
		kmsg.NewDeleteRecordsRequestTopicPartition()
	r.Version, r.TimeoutMillis, topic.Topic, partition.Offset = 2, hangTimeoutMillis, c.topic, offset
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	got := sendRequest[*kmsg.DeleteRecordsResponse](c, r).Topics[0].Partitions[0]
	if got.ErrorCode != code || got.LowWatermark != low {
		c.Errorf("trim to %d: %+v, want low watermark %d and %v", offset, got, low, kerr.ErrorForCode(code))
	}
}

func TestLeaderEpochs(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(3))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	epoch := c.offsetAt(11, -1).LeaderEpoch
	for version := int16(2); version <= 4; version++ {
		r, topic, partition := kmsg.NewPtrOffsetForLeaderEpochRequest(), kmsg.NewOffsetForLeaderEpochRequestTopic(),
			kmsg.NewOffsetForLeaderEpochRequestTopicPartition()
		r.Version, r.ReplicaID, topic.Topic, partition.LeaderEpoch, partition.CurrentLeaderEpoch =
			version, -1, c.topic, epoch, epoch
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		if got := sendRequest[*kmsg.OffsetForLeaderEpochResponse](c, r).Topics[0].Partitions[0]; got.ErrorCode != 0 ||
			got.LeaderEpoch != epoch || got.EndOffset != 3 {
			t.Errorf("v%d: %+v", version, got)
		}
	}
	for current, want := range map[int32]*kerr.Error{
		epoch - 1: kerr.FencedLeaderEpoch, epoch + 1: kerr.UnknownLeaderEpoch,
	} {
		r, topic, partition := c.fetchRequest(12, 0)
		partition.CurrentLeaderEpoch = current
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics = append(r.Topics, topic)
		if got := sendRequest[*kmsg.FetchResponse](c, r).Topics[0].Partitions[0]; kerr.TypedErrorForCode(
			got.ErrorCode) != want {
			t.Errorf("epoch %d of %d: %v, want %v", current, epoch, kerr.ErrorForCode(got.ErrorCode), want)
		}
	}
}
