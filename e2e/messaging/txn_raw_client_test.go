package messaging

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// rawTxnClient is a broker connection for requests that a normal client would not send.
type rawTxnClient struct {
	t             *testing.T
	conn          net.Conn
	correlationID int32
}

func dialTxn(t *testing.T, address string) *rawTxnClient {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &rawTxnClient{t: t, conn: conn}
}

// roundTrip sends r with the given version and returns the response.
func (c *rawTxnClient) roundTrip(r kmsg.Request, version int16) kmsg.Response {
	c.t.Helper()
	r.SetVersion(version)
	c.send(r)
	return c.receive(r)
}

// send writes requests, whose versions must be set, without waiting for their responses.
func (c *rawTxnClient) send(requests ...kmsg.Request) {
	c.t.Helper()
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("stranger"))
	var frames []byte
	for _, r := range requests {
		c.correlationID++
		frames = append(frames, formatter.AppendRequest(nil, r, c.correlationID)...)
	}

	_ = c.conn.SetDeadline(polltest.Deadline())
	if _, err := c.conn.Write(frames); err != nil {
		c.t.Fatalf("send %s: %v", kmsg.NameForKey(requests[0].Key()), err)
	}
}

// receive reads the next response, which must belong to r.
func (c *rawTxnClient) receive(r kmsg.Request) kmsg.Response {
	c.t.Helper()
	version := r.GetVersion()
	size := make([]byte, 4)
	_, err := io.ReadFull(c.conn, size)
	body := make([]byte, binary.BigEndian.Uint32(size))
	if err == nil {
		_, err = io.ReadFull(c.conn, body)
	}
	resp := r.ResponseKind()
	resp.SetVersion(version)
	header := 4 // the correlation id
	if r.IsFlexible() {
		header++ // no tags
	}
	if err == nil {
		err = resp.ReadFrom(body[header:])
	}
	if err != nil {
		c.t.Fatalf("%s version %d: %v", kmsg.NameForKey(r.Key()), version, err)
	}
	return resp
}

// retryTransient retries send while it returns transient coordinator errors.
func retryTransient(send func() int16) (code int16) {
	for deadline := polltest.Deadline(); time.Now().Before(deadline); {
		switch code = send(); code {
		case kerr.CoordinatorNotAvailable.Code, kerr.CoordinatorLoadInProgress.Code, kerr.NotCoordinator.Code,
			kerr.ConcurrentTransactions.Code, kerr.NotEnoughReplicas.Code:
			time.Sleep(10 * time.Millisecond) //nolint:forbidigo // retry backoff
		default:
			return code
		}
	}
	return code
}

// producerIdentity holds the transactional ID, producer ID and epoch for a request.
type producerIdentity struct {
	id       string
	producer int64
	epoch    int16
}

// newProducer initializes a transactional ID twice, so that an older epoch exists.
func (c *rawTxnClient) newProducer(id string) producerIdentity {
	c.t.Helper()
	identity := producerIdentity{id: id}
	for range 2 {
		r := kmsg.NewPtrInitProducerIDRequest()
		// A transaction that timed out would hide a missing marker from a test that waits for it.
		r.TransactionalID, r.TransactionTimeoutMillis = &id, int32(2*polltest.HangTimeout.Milliseconds())
		if code := retryTransient(func() int16 {
			a := c.roundTrip(r, 5).(*kmsg.InitProducerIDResponse)
			identity.producer, identity.epoch = a.ProducerID, a.ProducerEpoch
			return a.ErrorCode
		}); code != 0 {
			c.t.Fatalf("InitProducerId for %s: %v", id, kerr.ErrorForCode(code))
		}
	}
	return identity
}

func (c *rawTxnClient) initProducerID(x producerIdentity, timeout int32) int16 {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis, r.ProducerID, r.ProducerEpoch = &x.id, timeout, x.producer, x.epoch
	return retryTransient(func() int16 { return c.roundTrip(r, 5).(*kmsg.InitProducerIDResponse).ErrorCode })
}

func (c *rawTxnClient) addPartitions(x producerIdentity, topic string, partitions ...int32) int16 {
	r := kmsg.NewPtrAddPartitionsToTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch = x.id, x.producer, x.epoch
	r.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: partitions}}
	return retryTransient(func() int16 {
		all := c.roundTrip(r, 3).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions // in any order
		return all[slices.IndexFunc(all,
			func(p kmsg.AddPartitionsToTxnResponseTopicPartition) bool { return p.Partition == partitions[0] })].ErrorCode
	})
}

func (c *rawTxnClient) addOffsets(x producerIdentity, group string) int16 {
	r := kmsg.NewPtrAddOffsetsToTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group = x.id, x.producer, x.epoch, group
	return retryTransient(func() int16 { return c.roundTrip(r, 3).(*kmsg.AddOffsetsToTxnResponse).ErrorCode })
}

func (c *rawTxnClient) endTxn(x producerIdentity, version int16, commit bool) int16 {
	r := kmsg.NewPtrEndTxnRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Commit = x.id, x.producer, x.epoch, commit
	return retryTransient(func() int16 { return c.roundTrip(r, version).(*kmsg.EndTxnResponse).ErrorCode })
}

// commitOffset sends TxnOffsetCommit for a partition of t, as a group member if member is
// non-empty.
func (c *rawTxnClient) commitOffset(x producerIdentity, version int16, group, member string, partition int32) int16 {
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.TransactionalID, r.ProducerID, r.ProducerEpoch, r.Group, r.Generation = x.id, x.producer, x.epoch, group, -1
	if r.MemberID = member; member != "" {
		r.Generation = 3
	}
	r.Topics = []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, LeaderEpoch: -1}}},
	}
	return retryTransient(func() int16 {
		return c.roundTrip(r, version).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// produce writes a batch of a transaction to t-0.
func (c *rawTxnClient) produce(x producerIdentity, version int16, sequence int32) int16 {
	b := batch.Build([]batch.Record{{Value: []byte("x"), Timestamp: time.Now().UnixMilli()}})
	b.SetProducer(x.producer, x.epoch, sequence)
	b.SetTransaction(true, false)
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = -1, int32(polltest.HangTimeout.Milliseconds())
	if x.id != "" {
		r.TransactionID = &x.id
	}
	r.Topics = []kmsg.ProduceRequestTopic{{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}}}}
	return retryTransient(func() int16 {
		return c.roundTrip(r, version).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode
	})
}

// writeAbortMarker sends an administrative abort marker with the given coordinator epoch.
func (c *rawTxnClient) writeAbortMarker(x producerIdentity, coordinator int32, topic string, partition int32) int16 {
	r := kmsg.NewPtrWriteTxnMarkersRequest()
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch = x.producer, x.epoch, coordinator
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{partition}}}
	r.Markers = append(r.Markers, m)
	return retryTransient(func() int16 {
		return c.roundTrip(r, 1).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode
	})
}
