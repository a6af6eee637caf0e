package handler

import (
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// clockedSessions is a session cache with a manual clock and no relevant memory limit.
type clockedSessions struct {
	*fetchSessions
	clock      time.Time
	clockReads int
}

func newClockedSessions(slots int) *clockedSessions {
	s := &clockedSessions{}
	now := func() time.Time {
		s.clockReads++
		return s.clock
	}
	s.fetchSessions = newFetchSessions(func() int { return slots }, func() int64 { return 1 << 40 }, now, nil)
	return s
}

func (s *clockedSessions) insert(tenant fairshare.ID, bytes int64, owner chan struct{}) *fetchSession {
	session := newFetchSession()
	session.tenant = fairshare.Tenant{ID: tenant}
	session.bytes = bytes
	s.tryInsert(session, owner)
	return session
}

// A search for an evictable session reads the clock, so the reads count the visited sessions.
func TestFetchSessionRejectionDoesNotScanCache(t *testing.T) {
	readsOfRejection := func(slots int) int {
		s := newClockedSessions(slots)
		for range slots {
			s.insert(1, 100, nil)
		}

		s.clockReads = 0
		if session := s.insert(1, 100, nil); session.id != 0 {
			t.Fatalf("a full cache of %d slots accepted a session", slots)
		}
		return s.clockReads
	}

	if got, want := readsOfRejection(1000), readsOfRejection(1); got != want {
		t.Errorf("clock reads with 1,000 sessions: got %d, want %d as with one session", got, want)
	}
}

func TestFetchSessionRemovalDoesNotVisitOtherSessions(t *testing.T) {
	s := newClockedSessions(6)
	closing := make(chan struct{})
	s.insert(1, 100, nil) // Every eviction checks whether the least recently used session is idle.
	unrelated := s.insert(1, 100, nil)
	victim := s.insert(2, 100, nil)
	s.insert(2, 100, nil)
	s.insert(2, 100, closing)
	s.insert(2, 100, closing)

	// A scan that reaches this element panics.
	s.byID[unrelated.id].Value = nil

	s.insert(3, 100, nil)
	if s.byID[victim.id] != nil {
		t.Error("the largest tenant's least recently used session was not evicted")
	}

	s.removeByConnection(closing)
	if got, want := len(s.byID), 4; got != want {
		t.Errorf("sessions after the disconnect: got %d, want %d", got, want)
	}
}

// One connection can own most of the cache, and other clients must not wait for all removals.
func TestFetchSessionDisconnectDoesNotBlockOtherClients(t *testing.T) {
	// Each removal is slow until the other client is served, so together they take HangTimeout.
	const removalTime = 20 * time.Millisecond
	const sessions = int(polltest.HangTimeout / removalTime)
	removing, served := make(chan struct{}), make(chan struct{})
	signalRemoving := sync.OnceFunc(func() { close(removing) })
	slowUnwatch := func() {
		signalRemoving()
		select {
		case <-served:
		case <-time.After(removalTime):
		}
	}

	s := newClockedSessions(sessions)
	closing := make(chan struct{})
	watched := new(replica.Ref)
	for range sessions {
		session := s.insert(1, 100, closing)
		session.partitions[fetchKey{}] = &cachedPartition{watched: watched, unwatch: slowUnwatch}
		session.release()
	}

	var disconnect sync.WaitGroup
	disconnect.Go(func() { s.removeByConnection(closing) })
	polltest.Receive(t, "the first removal", removing)

	s.mu.Lock()
	remaining := len(s.byID)
	s.mu.Unlock()
	close(served)
	disconnect.Wait()

	if remaining == 0 {
		t.Errorf("another client waited for the removal of all %d sessions", sessions)
	}
	if got := len(s.byID); got != 0 {
		t.Errorf("sessions after the disconnect: got %d, want 0", got)
	}
}

// After random operations, the indexes select the same sessions as a scan of the cache.
func TestFetchSessionIndexesMatchScan(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	s := newClockedSessions(30)
	owners := make([]chan struct{}, 20)
	for i := range owners {
		owners[i] = make(chan struct{})
	}

	var created []*fetchSession
	for step := range 5000 {
		s.clock = s.clock.Add(evictAfter / 100)
		owner := owners[random.IntN(len(owners))]
		if session := s.insert(fairshare.ID(random.IntN(3)), 1+random.Int64N(1000), owner); session.id != 0 {
			created = append(created, session)
		}

		recent := created[len(created)-1-random.IntN(min(len(created), 60))]
		if _, err := s.find(recent.id, owner); err == nil {
			s.resizeReservation(recent, 1+random.Int64N(1000)-recent.reservedBytes)
		}
		if step%50 == 49 {
			s.removeByConnection(owner)
		}

		checkSessionIndexes(t, s)
	}

	for _, owner := range owners {
		s.removeByConnection(owner)
	}
	if got := len(s.byID) + len(s.byTenant) + len(s.byOwner); got != 0 {
		t.Errorf("index entries after all disconnects: got %d, want 0", got)
	}
}

func checkSessionIndexes(t *testing.T, s *clockedSessions) {
	t.Helper()

	leastRecent := make(map[fairshare.ID]*fetchSession)
	smallestBytes := make(map[fairshare.ID]int64)
	for e := s.lru.Front(); e != nil; e = e.Next() {
		session := e.Value.(*fetchSession)
		id := session.tenant.ID
		leastRecent[id] = session

		isSmallest := smallestBytes[id] == 0 || session.reservedBytes < smallestBytes[id]
		if isSmallest && s.since(session.created) > evictAfter {
			smallestBytes[id] = session.reservedBytes
		}
	}

	for id, want := range leastRecent {
		if got := s.byTenant[id].leastRecentlyUsed(); got != want {
			t.Fatalf("least recently used session of tenant %d: got %d, want %d", id, got.id, want.id)
		}

		var got int64
		if smallest := s.byTenant[id].smallestEvictable(s.clock); smallest != nil {
			got = smallest.reservedBytes
		}
		if got != smallestBytes[id] {
			t.Fatalf("smallest old session of tenant %d: got %d bytes, want %d", id, got, smallestBytes[id])
		}
	}
}

func TestFetchSessionSlots(t *testing.T) {
	for _, c := range []struct {
		name              string
		setting, maxBytes int64
		want              int
	}{
		{name: "default on a small node", setting: -1, maxBytes: 1 << 20, want: 1000},
		{name: "default with 64 GiB", setting: -1, maxBytes: 64 << 30 / 32, want: 64 << 30 / (128 << 10)},
		{name: "explicit", setting: 7, maxBytes: 1 << 30, want: 7},
		{name: "disabled", setting: 0, maxBytes: 1 << 30, want: 0},
	} {
		if got := fetchSessionSlots(c.setting, c.maxBytes); got != c.want {
			t.Errorf("%s: got %d slots, want %d", c.name, got, c.want)
		}
	}
}
