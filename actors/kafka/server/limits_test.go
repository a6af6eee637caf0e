package server

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// encodeProduce returns a Produce request of about n bytes.
func encodeProduce(n int) []byte {
	r := kmsg.NewPtrProduceRequest()
	topic, partition := kmsg.NewProduceRequestTopic(), kmsg.NewProduceRequestTopicPartition()
	partition.Records = make([]byte, n)
	topic.Partitions = append(topic.Partitions, partition)
	r.Topics = append(r.Topics, topic)
	return encode(r, 9, 1)
}

// writeUntilBlocked writes frame repeatedly until a write times out or fails.
func writeUntilBlocked(c client, frame []byte) {
	for {
		c.SetWriteDeadline(time.Now().Add(300 * time.Millisecond))
		if _, err := c.Write(frame); err != nil {
			return
		}
	}
}

func TestConnectionBytesLimitsOneClient(t *testing.T) {
	longtest.Require(t)
	const mib = 1 << 20
	pending := make(chan *Pending, 1000)
	s, address, _ := startServer(t, Options{InFlightBytes: 16 * mib, ConnectionBytes: 4 * mib},
		func(r *Request, p *Pending) {
			if r.Body.Key() == int16(kmsg.Produce) {
				pending <- p // nothing is ever committed
				return
			}
			echo(r, p)
		})
	writeUntilBlocked(dial(t, address), encodeProduce(mib))
	if n := s.budget.inUse(); n > 6*mib {
		t.Errorf("connection holds %d bytes, want at most 6 MiB", n)
	}
	other := dial(t, address)
	other.send(encode(kmsg.NewPtrMetadataRequest(), 12, 2))
	other.receive()
}

func TestInFlightBytesLimitsNode(t *testing.T) {
	const mib = 1 << 20
	pending := make(chan *Pending, 1000)
	s, address, _ := startServer(t, Options{InFlightBytes: 4 * mib}, func(_ *Request, p *Pending) { pending <- p })
	done := make(chan struct{})
	var clients []client
	for range 8 {
		c := dial(t, address)
		clients = append(clients, c)
		go func() {
			writeUntilBlocked(c, encodeProduce(mib))
			done <- struct{}{}
		}()
	}
	for range 8 {
		<-done
	}
	polltest.Until(t, "request budget in use", func() bool { return s.budget.inUse() >= 3*mib })
	if n := s.budget.inUse(); n > 6*mib {
		t.Errorf("got %d bytes in flight, want at most 4 MiB plus one request", n)
	}
	for _, c := range clients {
		c.Close() // mid-request
	}
	go func() {
		for p := range pending {
			p.Resolve(nil)
		}
	}()
	polltest.Until(t, "all memory released", func() bool { return s.budget.inUse() == 0 })
}

func TestLargeRequestsDoNotDeadlock(t *testing.T) {
	const mib = 1 << 20
	_, address, _ := startServer(t, Options{InFlightBytes: 2 * mib}, echo)
	frame := encodeProduce(3 * mib)
	done := make(chan struct{})
	for range 6 {
		c := dial(t, address)
		go func() {
			defer func() { done <- struct{}{} }()
			if _, err := c.Write(frame); err != nil {
				t.Error(err)
				return
			}
			if _, err := io.ReadFull(c, make([]byte, 8)); err != nil {
				t.Error(err)
			}
		}()
	}
	for range 6 {
		<-done
	}
}

func TestDeclaredLengthNotReserved(t *testing.T) {
	s, address, _ := startServer(t, Options{InFlightBytes: 1 << 20}, echo)
	for range 20 {
		dial(t, address).send([]byte{0x05, 0, 0, 0, 0, 0})
	}
	polltest.Until(t, "all 20 clients are connected", func() bool { return s.Connections() == 20 })
	c := dial(t, address)
	c.send(encode(kmsg.NewPtrMetadataRequest(), 12, 2))
	c.receive()
}

func TestStalledSenderClosed(t *testing.T) {
	s, address, logged := startServer(t, Options{StallTimeout: 50 * time.Millisecond}, echo)
	c := dial(t, address)
	c.send(encodeProduce(1 << 20)[:1000])
	peer := "client=" + c.LocalAddr().String() + " "
	polltest.Until(t, "stalled connection closed and logged", func() bool {
		return strings.Contains(logged.String(), peer) && s.Connections() == 0 && s.budget.inUse() == 0
	})
}

func TestStalledReaderClosed(t *testing.T) {
	s, address, _ := startServer(t, Options{StallTimeout: 50 * time.Millisecond}, func(_ *Request, p *Pending) {
		response, topic, partition :=
			kmsg.NewPtrFetchResponse(), kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
		response.Version = 11
		partition.RecordBatches = make([]byte, 64<<20) // exceeds the socket buffers
		topic.Partitions = append(topic.Partitions, partition)
		response.Topics = append(response.Topics, topic)
		p.Resolve(response)
	})
	dial(t, address).send(encode(kmsg.NewPtrFetchRequest(), 11, 1))
	polltest.Until(t, "connection accepted", func() bool { return s.lastConnID.Load() == 1 })
	polltest.Until(t, "the connection is closed", func() bool { return s.Connections() == 0 && s.budget.inUse() == 0 })
}

func TestRequestMemoryHeldAfterDisconnectUntilResolved(t *testing.T) {
	pending := make(chan *Pending, 1)
	s, address, _ := startServer(t, Options{}, func(_ *Request, p *Pending) { pending <- p })
	c := dial(t, address)
	c.send(encodeProduce(1 << 20))
	p := <-pending
	c.Close()
	polltest.Until(t, "connection removed", func() bool { return s.Connections() == 0 })
	if n := s.budget.inUse(); n < 1<<20 {
		t.Errorf("got %d bytes in flight, want at least 1 MiB", n)
	}
	p.Resolve(nil)
	polltest.Until(t, "memory released", func() bool { return s.budget.inUse() == 0 })
}

func TestResolveTwicePanics(t *testing.T) {
	p := NewPending()
	p.Resolve(nil)
	defer func() {
		if recover() == nil {
			t.Error("second Resolve did not panic")
		}
	}()
	p.Resolve(nil)
}
