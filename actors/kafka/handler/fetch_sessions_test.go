package handler

import (
	"fmt"
	"strings"
	"testing"
	"time"
	"unsafe"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/protocol"
)

// newSessionFetchRequest returns a request that opens a session with n consecutive partitions,
// starting at from.
func newSessionFetchRequest(topic string, from, n int32) *kmsg.FetchRequest {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.SessionEpoch = 11, 0
	t := kmsg.NewFetchRequestTopic()
	t.Topic = topic
	for i := range n {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition = from + i
		t.Partitions = append(t.Partitions, p)
	}
	r.Topics = append(r.Topics, t)
	return r
}

// insertSession creates a session from r and tries to cache it.
func insertSession(s *fetchSessions, r *kmsg.FetchRequest, owner chan struct{}) *fetchSession {
	session := newFetchSession()
	session.update(r)
	s.tryInsert(session, owner)
	return session
}

func TestFetchSessionEviction(t *testing.T) {
	now := time.Unix(0, 0)
	s := newFetchSessions(func() int { return 2 }, func() int64 { return 1 << 30 },
		func() time.Time { return now }, nil)
	owner := make(chan struct{})
	assertCached := func(name string, session *fetchSession, want bool) {
		t.Helper()
		if _, ok := s.byID[session.id]; ok != want || session.id == 0 && want {
			t.Errorf("%s: cached = %t, want %t", name, ok, want)
		}
	}
	small, large := insertSession(s, newSessionFetchRequest("a", 0, 1), owner),
		insertSession(s, newSessionFetchRequest("a", 0, 50), owner)
	if third := insertSession(s, newSessionFetchRequest("a", 0, 100), owner); third.id != 0 {
		t.Error("a new, active session was evicted")
	}
	assertCached("first session", small, true)
	assertCached("second session", large, true)
	now = now.Add(evictAfter + time.Second)
	for _, session := range []*fetchSession{small, large} {
		if _, err := s.find(session.id, owner); err != nil {
			t.Fatal(err)
		}
	}
	if equal := insertSession(s, newSessionFetchRequest("a", 0, 1), owner); equal.id != 0 {
		t.Error("an old session was evicted for a session of equal size")
	}
	larger := insertSession(s, newSessionFetchRequest("a", 0, 2), owner)
	assertCached("new, larger session", larger, true)
	assertCached("old, smaller session", small, false)
	now = now.Add(evictAfter + time.Second)
	assertCached("session inserted into an idle cache",
		insertSession(s, newSessionFetchRequest("a", 0, 1), owner), true)
	assertCached("least recently used session", large, false)
}

func TestFetchSessionMemoryLimit(t *testing.T) {
	const limit = 1 << 20
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return limit }, time.Now, &inflight.Counters{})
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	first := newSessionFetchRequest(strings.Repeat("x", 100_000), 0, 1)
	id := callHandler[*kmsg.FetchResponse](t, c, s.fetch, first).SessionID
	if id == 0 || s.memory.Total() < 100_000 {
		t.Fatalf("session %d with a 100,000-byte topic name accounts for only %d bytes", id, s.memory.Total())
	}
	for epoch := int32(1); epoch < 1000; epoch++ {
		r := newSessionFetchRequest("nope", epoch*500, 500)
		r.SessionID, r.SessionEpoch = id, epoch
		code := callHandler[*kmsg.FetchResponse](t, c, s.fetch, r).ErrorCode
		if s.memory.Total() > limit || s.waiters.usage.Total() != 0 {
			t.Fatalf("sessions hold %d bytes (limit %d), waiting fetches hold %d (want 0)",
				s.memory.Total(), limit, s.waiters.usage.Total())
		}
		if code == 0 {
			continue
		}
		if code != kerr.FetchSessionIDNotFound.Code || s.memory.Total() != 0 || len(s.byID) != 0 {
			t.Fatalf("oversized session: got %v with %d bytes held, want FETCH_SESSION_ID_NOT_FOUND and 0",
				kerr.ErrorForCode(code), s.memory.Total())
		}
		// Too large to cache, but within the limit for a single fetch.
		again := callHandler[*kmsg.FetchResponse](t, c, s.fetch,
			newSessionFetchRequest(strings.Repeat("y", 100_000), 0, 2600))
		if again.ErrorCode != 0 || again.SessionID != 0 || len(again.Topics[0].Partitions) != 2600 {
			t.Fatalf("full fetch: got error %v and session %d, want a sessionless response",
				kerr.ErrorForCode(again.ErrorCode), again.SessionID)
		}
		if r := callHandler[*kmsg.FetchResponse](t, c, s.fetch,
			newSessionFetchRequest("nope", 0, 10_000)); r.ErrorCode != kerr.InvalidRequest.Code {
			t.Fatalf("oversized fetch: got %v, want INVALID_REQUEST", kerr.ErrorForCode(r.ErrorCode))
		}
		return
	}
	t.Fatal("session grew to 500,000 partitions without reaching the memory limit")
}

// An operator can configure more slots than the memory can hold.
func TestFetchSessionMemoryLimitCountsEmptySessions(t *testing.T) {
	const capacity = 10
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return capacity * sessionBytes }, time.Now, nil)
	for range 2 * capacity {
		s.tryInsert(newFetchSession(), nil)
	}

	if got := len(s.byID); got != capacity {
		t.Errorf("got %d cached sessions, want %d", got, capacity)
	}
}

// A session must not reference request buffers, or it could retain megabytes while accounting for a
// few hundred bytes.
func TestFetchSessionDoesNotRetainRequest(t *testing.T) {
	session := newFetchSession()
	for n := range int32(2) {
		r := newSessionFetchRequest("a", 0, 1+n) // The second request updates one partition and adds another.
		r.Version = 12
		for i := range r.Topics[0].Partitions {
			r.Topics[0].Partitions[i].UnknownTags.Set(100, make([]byte, 1<<20))
		}
		body, err := protocol.ParseBody(protocol.Header{Key: kmsg.Fetch, Version: r.Version}, r.AppendTo(nil))
		if err != nil {
			t.Fatal(err)
		}
		session.update(body.(*kmsg.FetchRequest))
	}
	first := session.active.Front().Value.(*cachedPartition).key.topic
	for key, partition := range session.partitions {
		if n := partition.request.UnknownTags.Len(); n != 0 {
			t.Errorf("partition %d retains %d request tags, want 0", key.partition, n)
		}
		for _, name := range []string{key.topic, partition.key.topic} {
			if unsafe.StringData(name) != unsafe.StringData(first) {
				t.Errorf("partition %d retains a separate copy of the topic name", key.partition)
			}
		}
	}
}

func TestFetchSessionReleasesMemory(t *testing.T) {
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return 1 << 30 }, time.Now, &inflight.Counters{})
	owner, other := make(chan struct{}), make(chan struct{})
	for i := range 10 {
		insertSession(s, newSessionFetchRequest(fmt.Sprint(i), 0, 10), owner)
	}
	last := insertSession(s, newSessionFetchRequest("other", 0, 1), other)
	forget := newSessionFetchRequest("other", 1, 0)
	forgotten := kmsg.NewFetchRequestForgottenTopic()
	forgotten.Topic, forgotten.Partitions = "other", []int32{0, 0, 7}
	forget.ForgottenTopics = append(forget.ForgottenTopics, forgotten)
	last.update(forget)
	if last.bytes != 0 || len(last.topics) != 0 {
		t.Errorf("empty session has %d bytes and %d topics, want 0", last.bytes, len(last.topics))
	}
	s.removeByConnection(owner)
	if len(s.byID) != 1 || s.memory.Total() != last.reservedBytes {
		t.Errorf("after disconnect: got %d sessions with %d bytes, want only the other connection's session",
			len(s.byID), s.memory.Total())
	}
	s.close(last.id)
	if open := s.counters.Read().Outstanding(); open != "" {
		t.Errorf("leaked in-flight counters: %s", open)
	}
	if s.memory.Total() != 0 || s.lru.Len() != 0 {
		t.Errorf("%d bytes are held by %d sessions", s.memory.Total(), s.lru.Len())
	}
}

// A fetch that runs after its connection's cleanup must not leak a session.
func TestFetchSessionNotCachedForClosedConnection(t *testing.T) {
	s := newFetchSessions(func() int { return 1000 }, func() int64 { return 1 << 30 }, time.Now, &inflight.Counters{})
	alive, closed := make(chan struct{}), make(chan struct{})
	taken := insertSession(s, newSessionFetchRequest("taken over", 0, 1), alive)
	close(closed)
	s.removeByConnection(closed)
	if late := insertSession(s, newSessionFetchRequest("new", 0, 1), closed); late.id != 0 {
		t.Error("session was cached for a closed connection")
	}
	if _, err := s.find(taken.id, closed); err != nil {
		t.Fatal(err)
	}
	if open := s.counters.Read().Outstanding(); open != "" {
		t.Errorf("leaked in-flight counters: %s", open)
	}
}
