package messaging

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// fetchVersions lists Fetch versions with distinct response layouts.
var fetchVersions = []int16{4, 7, 11, 12, 13, 16}

// throttledClientID is the client ID that has a fetch quota.
const throttledClientID = "held"

// fetchReader is a raw-protocol consumer. It pipelines requests, reads slowly, disconnects
// mid-response and reuses sessions across connections.
type fetchReader struct {
	*fetchVerifier
	topic          string
	id             [16]byte
	plaintextAddrs []string
	tlsAddrs       []string
	random         *rand.Rand
	conn           net.Conn
	client         string
	session        int32 // 0 without a session
	epoch          int32 // session epoch of the next request
}

// run fetches over successive connections until ctx is done.
func (r *fetchReader) run(ctx context.Context) {
	for ctx.Err() == nil {
		if r.dial(ctx) != nil {
			continue // the broker is down
		}
		stop := context.AfterFunc(ctx, func() { r.conn.Close() })
		r.client = []string{"free", throttledClientID}[r.random.IntN(2)]
		if r.random.IntN(4) > 0 {
			r.session, r.epoch = 0, 0 // Otherwise, reuse the previous connection's session.
		}
		for range 1 + r.random.IntN(8) {
			if r.fetchPipelined() != nil {
				break
			}
		}
		stop()
		r.conn.Close()
	}
}

func (r *fetchReader) dial(ctx context.Context) (err error) {
	at := r.random.IntN(len(r.plaintextAddrs))
	if r.random.IntN(3) > 0 {
		r.conn, err = new(net.Dialer).DialContext(ctx, "tcp", r.plaintextAddrs[at])
	} else {
		d := tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
		r.conn, err = d.DialContext(ctx, "tcp", r.tlsAddrs[at])
	}
	if err != nil {
		return err
	}
	return r.conn.SetDeadline(time.Now().Add(time.Minute)) // limits one attempt
}

// fetchPipelined sends up to five Fetch requests, then reads their responses.
func (r *fetchReader) fetchPipelined() error {
	var all []byte
	requests := make([]*kmsg.FetchRequest, 1+r.random.IntN(5))
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(r.client))
	version := fetchVersions[r.random.IntN(len(fetchVersions))]
	if r.session != 0 {
		version = 12
	}
	for i := range requests {
		requests[i] = r.newFetchRequest(version)
		all = append(all, formatter.AppendRequest(nil, requests[i], int32(i))...)
	}
	if _, err := r.conn.Write(all); err != nil {
		return err
	}
	for i, request := range requests {
		if err := r.readResponse(int32(i), request); err != nil {
			return err
		}
	}
	return nil
}

// newFetchRequest returns a request for all partitions at random offsets.
func (r *fetchReader) newFetchRequest(version int16) *kmsg.FetchRequest {
	f := kmsg.NewPtrFetchRequest()
	f.Version, f.ReplicaID = version, -1
	f.MaxWaitMillis, f.MinBytes = int32(r.random.IntN(50)), int32(r.random.IntN(2<<20))
	f.MaxBytes = int32(1) << (10 + r.random.IntN(14))
	f.SessionEpoch = -1
	if r.random.IntN(2) == 0 {
		f.IsolationLevel = 1
	}
	if version == 12 {
		f.SessionID, f.SessionEpoch = r.session, r.epoch
		if r.session != 0 {
			r.epoch++
		}
	}
	topic := kmsg.NewFetchRequestTopic()
	topic.Topic, topic.TopicID = r.topic, r.id
	for p := range int32(len(r.partitions)) {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.Partition, partition.PartitionMaxBytes = p, f.MaxBytes
		start, end := r.bounds(p)
		partition.FetchOffset = start + r.random.Int64N(end-start+1)
		topic.Partitions = append(topic.Partitions, partition)
	}
	f.Topics = append(f.Topics, topic)
	return f
}

// readResponse reads and verifies one response, unless the reader disconnects early.
func (r *fetchReader) readResponse(correlationID int32, req *kmsg.FetchRequest) error {
	head := make([]byte, 8)
	if _, err := io.ReadFull(r.conn, head); err != nil {
		return err
	}
	if got := int32(binary.BigEndian.Uint32(head[4:])); got != correlationID {
		r.recordResult(fmt.Errorf("got correlation ID %d, want %d", got, correlationID))
		return io.ErrUnexpectedEOF
	}
	body, err := r.readBody(int(binary.BigEndian.Uint32(head)) - 4)
	if err != nil {
		return err
	}
	got := req.ResponseKind().(*kmsg.FetchResponse)
	if got.IsFlexible() {
		body = body[1:]
	}
	if err := got.ReadFrom(body); err != nil {
		r.recordResult(fmt.Errorf("decode version %d response of %d bytes: %w", req.Version, len(body), err))
		return err
	}
	r.updateSession(got)
	return r.verifyResponse(req, got)
}

// updateSession adopts the response's session, or discards the session after an error.
func (r *fetchReader) updateSession(got *kmsg.FetchResponse) {
	switch {
	case got.ErrorCode != 0:
		r.session, r.epoch = 0, 0
	case got.SessionID != 0 && got.SessionID != r.session:
		r.session, r.epoch = got.SessionID, 1
	}
}

// errDisconnected indicates that the reader abandoned its connection.
var errDisconnected = fmt.Errorf("reader disconnected")

// readBody reads an n-byte response body, randomly choosing a full, slow or incomplete read.
func (r *fetchReader) readBody(n int) ([]byte, error) {
	body, have := make([]byte, n), 0
	switch r.random.IntN(8) {
	case 0:
		_, err := io.ReadFull(r.conn, body[:r.random.IntN(n+1)])
		if err == nil {
			err = errDisconnected
		}
		return nil, err
	case 1, 2:
		for pauses := 0; have < n && pauses < 40; pauses++ {
			got, err := r.conn.Read(body[have:min(n, have+1+r.random.IntN(64<<10))])
			if err != nil {
				return nil, err
			}
			have += got
			time.Sleep(time.Millisecond) //nolint:forbidigo // simulates a slow reader
		}
	}
	_, err := io.ReadFull(r.conn, body[have:])
	return body, err
}

// verifyResponse checks the returned records against the expected data.
func (r *fetchReader) verifyResponse(req *kmsg.FetchRequest, got *kmsg.FetchResponse) error {
	hasRecords := false
	for _, topic := range got.Topics {
		if topic.Topic != r.topic && topic.TopicID != r.id {
			r.recordResult(fmt.Errorf("response contains unexpected topic %q", topic.Topic))
			return errDisconnected
		}
		for _, p := range topic.Partitions {
			if p.ErrorCode != 0 {
				continue // The leader may have changed or the log may have been trimmed.
			}
			r.updateBounds(p.Partition, p.LogStartOffset, p.HighWatermark)
			requested := req.Topics[0].Partitions
			at := slices.IndexFunc(requested, func(a kmsg.FetchRequestTopicPartition) bool {
				return a.Partition == p.Partition
			})
			if err := r.verifyRecords(p.Partition, requested[at].FetchOffset, p.RecordBatches); err != nil {
				r.recordResult(fmt.Errorf("version %d, partition %d: %w", req.Version, p.Partition, err))
				return errDisconnected
			}
			hasRecords = hasRecords || len(p.RecordBatches) > 0
		}
	}
	if hasRecords {
		r.recordResult(nil)
	}
	return nil
}
