package handler

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startIdleFetch starts a fetch of partitions that receive no records. The returned channel
// receives its duration.
func startIdleFetch(
	c Cluster, s *fetchSessions, connection chan struct{}, partitions int, limit time.Duration,
) <-chan time.Duration {
	request, session := kmsg.NewPtrFetchRequest(), newFetchSession()
	request.Version, request.MaxWaitMillis = 12, int32(limit.Milliseconds())
	call := &Call{
		Cluster: c,
		Request: &server.Request{Connection: &server.Connection{Closed: connection}},
		pending: server.NewPending(),
	}
	f := &fetchState{
		call:         call,
		request:      request,
		sessions:     s,
		session:      session,
		epoch:        session.epoch,
		cancel:       session.cancel,
		partitions:   partitions,
		bytes:        int64(partitions) * readBytes,
		missingBytes: 1,
	}
	start, elapsed := time.Now(), make(chan time.Duration, 1)
	s.counters.Acquire(inflight.Fetches, 1)
	s.waiters.register(f)
	go func() {
		f.wait()
		elapsed <- time.Since(start)
	}()
	return elapsed
}

// At the memory limit, only the largest fetches are evicted.
func TestFetchWaitersEvictLargestFetch(t *testing.T) {
	const forever, wait = time.Hour, 500 * time.Millisecond
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return 1 << 20 }, time.Now, &inflight.Counters{})
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	greedy, modest := make(chan struct{}), make(chan struct{})
	var filling []<-chan time.Duration
	for range 4 {
		filling = append(filling, startIdleFetch(c, s, greedy, s.maxPartitionsPerFetch()*2/3, forever))
	}
	if elapsed := <-startIdleFetch(c, s, modest, 10, wait); elapsed < wait {
		t.Errorf("small fetch with a max wait of %s was evicted after %s", wait, elapsed)
	}
	select {
	case elapsed := <-filling[len(filling)-1]:
		if elapsed < minEvictedFetchDuration {
			t.Errorf("evicted fetch returned after %s, want at least minEvictedFetchDuration", elapsed)
		}
	case <-time.After(polltest.HangTimeout):
		t.Error("the last large fetch was not evicted")
	}
	close(greedy)
	for _, elapsed := range filling[:len(filling)-1] {
		<-elapsed
	}
	if open := s.counters.Read().Outstanding(); open != "" || s.waiters.usage.Total() != 0 ||
		len(s.waiters.fetches) != 0 {
		t.Errorf("after all fetches completed, %d waiters still hold %d bytes; in-flight counters: %s",
			len(s.waiters.fetches), s.waiters.usage.Total(), open)
	}
}
