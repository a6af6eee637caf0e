//go:build !race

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
)

// TestASecondFetchOfASessionEndsTheFirst: while a fetch waits for records that never come, the next
// one of its session is answered, and what comes after it on the connection is read.
func TestASecondFetchOfASessionEndsTheFirst(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(values(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	dial := func() net.Conn {
		conn, err := net.Dial("tcp", c.address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(30 * time.Second))
		return conn
	}
	fetch := func(conn net.Conn, id, epoch int32, wait time.Duration) chan *kmsg.FetchResponse {
		r, topic, partition := c.fetchRequest(11, 1)
		r.SessionID, r.SessionEpoch, r.MaxWaitMillis = id, epoch, int32(wait.Milliseconds())
		if epoch == 0 {
			topic.Partitions = append(topic.Partitions, partition)
			r.Topics = append(r.Topics, topic)
		}
		answer := make(chan *kmsg.FetchResponse, 1)
		go func() {
			body, err := exchange(conn, r, epoch)
			got := r.ResponseKind().(*kmsg.FetchResponse)
			if err != nil || got.ReadFrom(body) != nil {
				t.Errorf("the fetch at epoch %d: %v", epoch, err)
			}
			answer <- got
		}()
		return answer
	}
	one, two := dial(), dial()
	id := (<-fetch(one, 0, 0, 0)).SessionID
	first := fetch(one, id, 1, time.Hour)
	var second *kmsg.FetchResponse
	// until the first has arrived
	for second == nil || second.ErrorCode == kerr.InvalidFetchSessionEpoch.Code {
		if second = <-fetch(two, id, 2, 0); t.Failed() {
			t.FailNow()
		}
	}
	if second.ErrorCode != 0 {
		t.Errorf("the second: %v", kerr.ErrorForCode(second.ErrorCode))
	}
	if got := <-first; got.ErrorCode != kerr.InvalidFetchSessionEpoch.Code {
		t.Errorf("the first, after the second: %v", kerr.ErrorForCode(got.ErrorCode))
	}
	two.Close()
	// the connection that used the session last is gone
	for end := time.Now().Add(20 * time.Second); ; {
		if r := <-fetch(one, id, 3, 0); r.ErrorCode == kerr.FetchSessionIDNotFound.Code {
			return
		} else if r.ErrorCode == 0 {
			t.Log("the session was used again before its connection was seen to end")
			return
		}
		if time.Now().After(end) {
			t.Fatal("the session is still there 20 s after its connection")
		}
	}
}

// reach is a fetch from an offset on, and how long it waits for records.
type reach struct {
	offset int64
	wait   time.Duration
}

// pipeline writes fetches to a connection of their own, one behind the other.
func (c *cluster) pipeline(all ...reach) (conn net.Conn, requests []*kmsg.FetchRequest) {
	c.Helper()
	conn, err := net.Dial("tcp", c.address)
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(func() { conn.Close() })
	conn.SetDeadline(time.Now().Add(30 * time.Second))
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

// TestAFetchBehindAnotherBringsRecords: a fetch that has no time to wait comes while another one of
// its connection waits. It is answered after that, and then with the records that there are.
func TestAFetchBehindAnotherBringsRecords(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(values(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	// the first is at the end
	conn, requests := c.pipeline(reach{1, 300 * time.Millisecond}, reach{0, 0})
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
			t.Errorf("answer %d has %d bytes of records", i, n)
		}
	}
}

// TestFetchesOfAClientThatIsGoneEnd: a client asks for records many times over and leaves before
// the first answer. What waits behind that one never gets its turn, and ends all the same.
func TestFetchesOfAClientThatIsGoneEnd(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(values(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	conn, _ := c.pipeline(slices.Repeat([]reach{{1, time.Hour}}, 10)...)
	for c.node.Status().InFlight["fetches"] < 10 {
		if c.ctx.Err() != nil {
			t.Fatalf("10 fetches do not wait: %v", c.node.Status().InFlight)
		}
		<-time.After(time.Millisecond)
	}
	conn.Close()
	balanced(t, c.node)
}

// TestAFetchEndsWithItsTopic: nothing more comes of a topic that is deleted, and who waits for it
// hears so at once.
func TestAFetchEndsWithItsTopic(t *testing.T) {
	c := newCluster(t, nil)
	if p := c.produce(9, -1, batch.Build(values(1))); p.ErrorCode != 0 {
		t.Fatalf("%+v", p)
	}
	r, topic, partition := c.fetchRequest(11, 1)
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics, r.MaxWaitMillis = append(r.Topics, topic), int32(time.Hour.Milliseconds())
	answer := make(chan *kmsg.FetchResponse, 1)
	go func() {
		defer close(answer)
		if got, err := c.Broker(1).Request(c.ctx, fixed{r, 11}); err == nil {
			answer <- got.(*kmsg.FetchResponse)
		}
	}()
	for c.node.Status().InFlight["fetches"] == 0 {
		<-time.After(time.Millisecond)
	}
	if _, err := kadm.NewClient(c.Client).DeleteTopic(c.ctx, c.topic); err != nil {
		t.Fatal(err)
	}
	got := <-answer
	if got == nil {
		t.Fatal("there is no answer before the client's time is up")
	}
	if code := got.Topics[0].Partitions[0].ErrorCode; code != kerr.UnknownTopicOrPartition.Code {
		t.Errorf("%v", kerr.ErrorForCode(code))
	}
}
