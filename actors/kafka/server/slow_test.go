package server

import (
	"bytes"
	"encoding/binary"
	"io"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// half begins a produce request of so many bytes and sends a part of it.
func half(c client, size, sent int) {
	frame := binary.BigEndian.AppendUint32(nil, uint32(size))
	c.send(append(frame, make([]byte, sent)...))
}

// trickle sends a byte now and then until the connection is closed.
func trickle(t *testing.T, c client) (closed chan struct{}) {
	closed = make(chan struct{})
	go func() {
		defer close(closed)
		tick := time.NewTicker(10 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
			case <-t.Context().Done():
				return
			}
			if _, err := c.Write([]byte{0}); err != nil {
				return
			}
		}
	}()
	return closed
}

func TestWhoSendsSlowlyKeepsNobodyWaiting(t *testing.T) {
	const mib = 1 << 20
	s, address, logged := startServer(t, Options{InFlightBytes: 4 * mib, SlowCheckInterval: 50 * time.Millisecond}, echo)
	slow := dial(t, address)
	half(slow, 64*mib, 3*mib)
	closed := trickle(t, slow)
	eventually(t, "what it sent is there", func() bool { return s.budget.inUse() > 3*mib })
	small := dial(t, address)
	small.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1)) // has the reserve
	small.receive()
	large := dial(t, address)
	large.send(encodeProduce(3 * mib))
	large.receive()
	select {
	case <-closed:
	case <-time.After(20 * time.Second):
		t.Fatal("it is still connected though others waited")
	}
	eventually(t, "all is given back, and the operator is told", func() bool {
		return s.budget.inUse() == 0 && strings.Contains(logged.String(), "arrived too slowly")
	})
}

// However long a large request takes, and though it is never closed for that, smaller ones of every
// kind overtake it: several at once, none of which would fit.
func TestSmallerRequestsOvertakeALargeOneThatArrives(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := startServer(t, Options{InFlightBytes: 4 * mib, SlowCheckInterval: time.Hour, StallTimeout: time.Hour}, echo)
	half(dial(t, address), 64*mib, 20*mib)
	eventually(t, "it holds all memory and more", func() bool { return s.budget.inUse() > 20*mib })
	var all sync.WaitGroup
	for _, frame := range [][]byte{encode(kmsg.NewPtrMetadataRequest(), 12, 1), encodeProduce(100), encodeProduce(mib), encodeProduce(mib), encodeProduce(mib)} {
		c := dial(t, address)
		all.Go(func() {
			for range 20 {
				if _, err := c.Write(frame); err != nil {
					t.Errorf("a request of %d bytes: %v", len(frame), err)
					return
				}
				if _, err := protocol.ReadFrame(c, mib, func(int) error { return nil }); err != nil {
					t.Errorf("a request of %d bytes: %v", len(frame), err)
					return
				}
			}
		})
	}
	all.Wait()
}

// Who waits is woken by every request that overtakes, and looks for those that are slow all the
// same.
func TestWhoSendsSlowlyIsClosedAmidOtherRequests(t *testing.T) {
	const mib = 1 << 20
	s, address, _ := startServer(t, Options{InFlightBytes: 4 * mib, SlowCheckInterval: 200 * time.Millisecond, StallTimeout: time.Hour}, echo)
	half(dial(t, address), 64*mib, 20*mib)
	eventually(t, "it holds all memory and more", func() bool { return s.budget.inUse() > 20*mib })
	waits, small := dial(t, address), dial(t, address)
	go waits.Write(encodeProduce(3 * mib))
	eventually(t, "the slow one is closed", func() bool {
		small.send(encode(kmsg.NewPtrMetadataRequest(), 12, 1))
		small.receive()
		return s.Stats().ClosedOnError == 1
	})
	waits.receive()
}

func TestASlowClientIsServedWhileNobodyWaits(t *testing.T) {
	s, address, _ := startServer(t, Options{InFlightBytes: 4 << 20, SlowCheckInterval: time.Millisecond}, echo)
	c, frame := dial(t, address), encodeProduce(1<<20)
	c.send(frame[:1<<19])
	eventually(t, "the first half is there", func() bool { return s.budget.inUse() > 0 })
	other := dial(t, address)
	for i := range int32(100) {
		other.send(encode(kmsg.NewPtrMetadataRequest(), 12, i))
		other.receive()
	}
	c.send(frame[1<<19:])
	c.receive()
}

// TestClosingTheSlow looks at the rule alone: who brings enough, and who waits for the budget
// itself, is left alone.
func TestClosingTheSlow(t *testing.T) {
	b := &requestBudget{limit: 1 << 20, slowCheckInterval: time.Second}
	closed := map[string]bool{}
	var mu sync.Mutex
	arrives := func(name string) *requestGrant {
		c := &requestGrant{budget: b, onTooSlow: func() { mu.Lock(); defer mu.Unlock(); closed[name] = true }}
		b.beginReceive(c)
		c.tryAcquire(1 << 10)
		return c
	}
	slow, quick, waits := arrives("slow"), arrives("quick"), arrives("waits")
	waits.waiting, waits.waited = true, true
	now := time.Unix(1000, 0)
	for range 3 {
		b.closeSlow(now)
		slow.received.Add(100)
		quick.received.Add(minReceiveRate)
		now = now.Add(time.Second)
	}
	if !closed["slow"] || closed["quick"] || closed["waits"] {
		t.Errorf("closed were %v", closed)
	}
	late := arrives("late")
	b.closeSlow(now)
	if closed["late"] {
		t.Error("one that has just begun was closed")
	}
	late.release()
	if len(b.arriving) != 2 {
		t.Errorf("%d requests arrive, two do", len(b.arriving))
	}
	for began := now; !closed["quick"]; now = now.Add(time.Second) {
		if now.Sub(began) > maxReceiveTime {
			t.Fatal("who brings just enough keeps others waiting for ever")
		}
		quick.received.Add(2 * minReceiveRate)
		b.closeSlow(now)
	}
}

// TestWhoWaitedIsNotSlow: what a request waited for is here, and somebody else, who still waits,
// looks at once for those that are slow.
func TestWhoWaitedIsNotSlow(t *testing.T) {
	b := &requestBudget{limit: 10, slowCheckInterval: time.Second}
	closed := false
	holds, over := &requestGrant{budget: b}, &requestGrant{budget: b}
	waited := &requestGrant{budget: b, onTooSlow: func() { closed = true }}
	b.beginReceive(waited)
	now := time.Unix(1000, 0)
	b.closeSlow(now)
	for _, c := range []*requestGrant{holds, over, waited} {
		if c.tryAcquire(1) != nil {
			t.Fatal("there is no room")
		}
	}
	if over.tryAcquire(20) != nil || waited.tryAcquire(1) == nil {
		t.Fatal("it does not wait")
	}
	for range 2 {
		now = now.Add(time.Second)
		b.closeSlow(now)
	}
	over.release()
	if waited.tryAcquire(1) != nil {
		t.Fatal("it still waits")
	}
	now = now.Add(time.Second)
	if b.closeSlow(now); closed {
		t.Error("it is closed before its client could send what there is room for now")
	}
	now = now.Add(time.Second)
	if b.closeSlow(now); !closed {
		t.Error("it brings nothing while it may, and is left alone")
	}
}

func TestWhatIsGivenUpIsUnderWayUntilItIsDropped(t *testing.T) {
	const mib = 1 << 20
	drops := make(chan func(), 100)
	s, address, _ := startServer(t, Options{InFlightBytes: 4 * mib}, func(r *Request, p *Pending) {
		drops <- p.Hold()
		echo(r, p) // the client has its answer, the records are still on their way
	})
	c := dial(t, address)
	for range 3 {
		c.send(encodeProduce(mib))
		c.receive()
	}
	if n := s.budget.inUse(); n < 3*mib {
		t.Errorf("%d bytes are under way, three requests of 1 MiB are", n)
	}
	go c.Write(bytes.Repeat(encodeProduce(mib), 8)) // ends with the connection
	go io.Copy(io.Discard, c)
	var grant []func()
	for range 4 {
		grant = append(grant, <-drops)
	}
	select {
	case <-drops:
		t.Error("a fifth request of 1 MiB is under way, 4 MiB are the most")
	case <-time.After(100 * time.Millisecond):
	}
	c.Close()
	for _, drop := range grant {
		drop()
	}
	eventually(t, "all is given back", func() bool {
		for {
			select {
			case drop := <-drops:
				drop()
			default:
				return s.budget.inUse() == 0
			}
		}
	})
}

func TestArraysAreCountedAsWhatTheyTake(t *testing.T) {
	grant := make(chan *Pending, 1)
	s, address, _ := startServer(t, Options{InFlightBytes: 64 << 20}, func(_ *Request, p *Pending) { grant <- p })
	r := kmsg.NewPtrMetadataRequest()
	for range 10_000 {
		r.Topics = append(r.Topics, kmsg.MetadataRequestTopic{Topic: kmsg.StringPtr("")})
	}
	frame := encode(r, 8, 1)
	c := dial(t, address)
	c.send(frame)
	p := <-grant
	if n := s.budget.inUse(); n < 10*int64(len(frame)) {
		t.Errorf("a request of %d bytes, with arrays of many times as many, is counted as %d", len(frame), n)
	}
	p.Resolve(nil)
	eventually(t, "all is given back", func() bool { return s.budget.inUse() == 0 })
	r.Topics = make([]kmsg.MetadataRequestTopic, 2_000_000)
	for i := range r.Topics {
		r.Topics[i].Topic = kmsg.StringPtr("")
	}
	big := dial(t, address)
	go big.Write(encode(r, 8, 1))
	big.awaitClose()
	eventually(t, "nothing is left of a request that was refused", func() bool { return s.budget.inUse() == 0 && s.Connections() == 1 })
}

func TestStrangersAreCalledByTheirNames(t *testing.T) {
	s, address, logged := startServer(t, Options{}, echo)
	for first, says := range map[string]string{
		"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03": "TLS handshake",
		"GET /metrics HTTP/1.1\r\n\r\n":                "sends HTTP",
		"SSH-2.0-OpenSSH_9.6\r\n":                      "speaks SSH",
	} {
		c := dial(t, address)
		c.send([]byte(first))
		c.awaitClose()
		eventually(t, "a line says "+says, func() bool { return strings.Contains(logged.String(), says) })
	}
	for range 50 {
		c := dial(t, address)
		c.send([]byte("GET / HTTP/1.0\r\n\r\n"))
		c.awaitClose()
	}
	eventually(t, "all are forgotten", func() bool { return s.Connections() == 0 })
	if n := strings.Count(logged.String(), "\n"); n > 2*wrongProtocolLinesPerMinute {
		t.Errorf("53 of them made %d lines", n)
	}
}
