package handler_test

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A session's next fetch is served while the previous fetch is waiting. It cancels that fetch,
// which unblocks its connection.
func TestFetchSupersededByNextSessionEpoch(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(polltest.Deadline())
		return conn
	}
	fetch := func(conn net.Conn, id, epoch int32, wait time.Duration) chan *kmsg.FetchResponse {
		r, topic, partition := c.fetchRequest(11, 1)
		r.SessionID, r.SessionEpoch, r.MaxWaitMillis = id, epoch, int32(wait.Milliseconds())
		if epoch == 0 {
			topic.Partitions = append(topic.Partitions, partition)
			r.Topics = append(r.Topics, topic)
		}
		response := make(chan *kmsg.FetchResponse, 1)
		go func() {
			body, err := roundTrip(conn, r, epoch)
			got := r.ResponseKind().(*kmsg.FetchResponse)
			if err != nil || got.ReadFrom(body) != nil {
				t.Errorf("fetch at epoch %d failed: %v", epoch, err)
			}
			response <- got
		}()
		return response
	}
	one, two := dial(), dial()
	id := (<-fetch(one, 0, 0, 0)).SessionID
	first := fetch(one, id, 1, time.Hour)
	var second *kmsg.FetchResponse
	// Retry until the first fetch has advanced the epoch.
	for second == nil || second.ErrorCode == kerr.InvalidFetchSessionEpoch.Code {
		if second = <-fetch(two, id, 2, 0); t.Failed() {
			t.FailNow()
		}
	}
	if second.ErrorCode != 0 {
		t.Errorf("second fetch failed: %v", kerr.ErrorForCode(second.ErrorCode))
	}
	if got := <-first; got.ErrorCode != kerr.InvalidFetchSessionEpoch.Code {
		t.Errorf("superseded fetch: got %v, want INVALID_FETCH_SESSION_EPOCH", kerr.ErrorForCode(got.ErrorCode))
	}
	two.Close()
	// The connection that owns the session is now closed.
	for end := polltest.Deadline(); ; {
		if r := <-fetch(one, id, 3, 0); r.ErrorCode == kerr.FetchSessionIDNotFound.Code {
			return
		} else if r.ErrorCode == 0 {
			t.Log("the session was reused before the broker detected the disconnect")
			return
		}
		if time.Now().After(end) {
			t.Fatal("session still exists after its connection closed")
		}
	}
}

// fetchSpec is the offset and maximum wait time of a fetch.
type fetchSpec struct {
	offset int64
	wait   time.Duration
}

// pipelineFetches writes the fetches to a new connection without reading the responses.
func (c *cluster) pipelineFetches(all ...fetchSpec) (conn net.Conn, requests []*kmsg.FetchRequest) {
	c.Helper()
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { conn.Close() })
	conn.SetDeadline(polltest.Deadline())
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("pipeline"))
	var text []byte
	for i, one := range all {
		r, topic, partition := c.fetchRequest(11, one.offset)
		topic.Partitions = append(topic.Partitions, partition)
		r.Topics, r.MaxWaitMillis = append(r.Topics, topic), int32(one.wait.Milliseconds())
		text, requests = append(text, formatter.AppendRequest(nil, r, int32(i))...), append(requests, r)
	}
	if _, err := conn.Write(text); err != nil {
		c.Fatal(err)
	}
	return conn, requests
}

// A fetch with no wait time that is queued after a waiting fetch still returns the available
// records.
func TestPipelinedFetchReturnsRecords(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	// The first fetch waits at the log end.
	conn, requests := c.pipelineFetches(fetchSpec{1, 300 * time.Millisecond}, fetchSpec{0, 0})
	for i, r := range requests {
		head := make([]byte, 8)
		if _, err := io.ReadFull(conn, head); err != nil {
			t.Fatal(err)
		}
		body := make([]byte, binary.BigEndian.Uint32(head)-4)
		if _, err := io.ReadFull(conn, body); err != nil {
			t.Fatal(err)
		}
		got := r.ResponseKind().(*kmsg.FetchResponse)
		if err := got.ReadFrom(body); err != nil {
			t.Fatal(err)
		}
		if n := len(got.Topics[0].Partitions[0].RecordBatches); (n > 0) != (i == 1) {
			t.Errorf("response %d has %d record bytes, want records only in response 1", i, n)
		}
	}
}

// A waiting fetch completes when its client disconnects, although later fetches have paused the
// reader.
func TestPipelinedFetchesEndOnDisconnect(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	conn, _ := c.pipelineFetches(slices.Repeat([]fetchSpec{{1, time.Hour}}, 10)...)
	polltest.Until(t, "a fetch is in flight", func() bool { return c.node.Status().InFlight["fetches"] > 0 })
	conn.Close()
	assertNothingInFlight(t, c.node)
}

// A waiting fetch returns immediately when its topic is deleted.
func TestFetchEndsOnTopicDeletion(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(newRecords(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	r, topic, partition := c.fetchRequest(11, 1)
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics, r.MaxWaitMillis = append(r.Topics, topic), int32(time.Hour.Milliseconds())
	response := make(chan *kmsg.FetchResponse, 1)
	go func() {
		defer close(response)
		if got, err := c.Broker(1).Request(c.ctx, fixedVersionRequest{r, 11}); err == nil {
			response <- got.(*kmsg.FetchResponse)
		}
	}()
	polltest.Until(t, "the fetch is in flight", func() bool { return c.node.Status().InFlight["fetches"] > 0 })
	if _, err := kadm.NewClient(c.Client).DeleteTopic(c.ctx, c.topic); err != nil {
		t.Fatal(err)
	}
	got := <-response
	if got == nil {
		t.Fatal("no fetch response before the client timeout")
	}
	if code := got.Topics[0].Partitions[0].ErrorCode; code != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("%v", kerr.ErrorForCode(code))
	}
}
