package handler

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/inflight"
	"github.com/troupe-mq/troupe/actors/kafka/server"
)

// idle has a connection fetch so many partitions in which nothing happens, and returns what tells
// how long that took.
func idle(c Cluster, s *fetchSessions, connection chan struct{}, partitions int, limit time.Duration) <-chan time.Duration {
	request, session := kmsg.NewPtrFetchRequest(), newFetchSession()
	request.Version, request.MaxWaitMillis = 12, int32(limit.Milliseconds())
	call := &Call{Cluster: c, Request: &server.Request{Connection: &server.Connection{Closed: connection}}, pending: server.NewPending()}
	f := &fetchState{
		call: call, request: request, sessions: s, session: session, epoch: session.epoch, cancel: session.cancel, partitions: partitions, bytes: int64(partitions) * readBytes,
		shortfall: fetchShortfall{missing: 1},
	}
	start, took := time.Now(), make(chan time.Duration, 1)
	s.counters.Acquire(inflight.Fetches, 1)
	s.waiters.register(f)
	go func() {
		f.wait()
		took <- time.Since(start)
	}()
	return took
}

// Whose fetches take the memory that there is for those that wait has them end early, and nobody
// else's do.
func TestWhoFillsTheRoomForFetchesMakesIt(t *testing.T) {
	const forever, wait = time.Hour, 500 * time.Millisecond
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return 1 << 20 }, time.Now, &inflight.Counters{})
	c := &bounded{newFakeCluster(t, 3), 1000}
	greedy, modest := make(chan struct{}), make(chan struct{})
	var filling []<-chan time.Duration
	for range 4 {
		filling = append(filling, idle(c, s, greedy, s.maxPartitionsPerFetch()*2/3, forever))
	}
	if took := <-idle(c, s, modest, 10, wait); took < wait {
		t.Errorf("a fetch that may wait for %s is answered after %s because of others", wait, took)
	}
	select {
	case took := <-filling[0]:
		if took < minEvictedFetchDuration {
			t.Errorf("who has too many fetches is answered after %s: its client asks again at once", took)
		}
	case <-time.After(20 * time.Second):
		t.Error("who has too many fetches keeps all of them")
	}
	close(greedy)
	for _, took := range filling[1:] {
		<-took
	}
	if open := s.counters.Read().Outstanding(); open != "" || s.waiters.bytes != 0 || len(s.waiters.byConnection) != 0 {
		t.Errorf("all are answered, and %d connections have %d bytes; the ledger has %s", len(s.waiters.byConnection), s.waiters.bytes, open)
	}
}
