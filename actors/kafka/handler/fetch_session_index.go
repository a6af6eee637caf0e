package handler

import (
	"container/heap"
	"container/list"
	"time"
)

// sessionPosition locates a cached session in the indexes of fetchSessions.
type sessionPosition struct {
	owner     *list.Element // in fetchSessions.byOwner
	lru       *list.Element // in tenantSessions.lru
	young     *list.Element // in tenantSessions.young, or nil if the session is in tenantSessions.old
	heapIndex int           // in tenantSessions.old
}

// tenantSessions orders one tenant's cached sessions for eviction. Each session is in lru, and in
// either young or old. The mutex of fetchSessions guards it.
type tenantSessions struct {
	lru   list.List      // of *fetchSession, most recently used first
	young list.List      // of *fetchSession, oldest first
	old   sessionsBySize // created more than evictAfter ago
}

// linkTenantLocked adds a new session to its tenant's index. The caller must hold s.mu.
func (s *fetchSessions) linkTenantLocked(session *fetchSession) {
	t := s.byTenant[session.tenant.ID]
	if t == nil {
		t = &tenantSessions{}
		s.byTenant[session.tenant.ID] = t
	}

	session.position.lru = t.lru.PushFront(session)
	session.position.young = t.young.PushBack(session)
}

// unlinkTenantLocked removes a session from its tenant's index. The caller must hold s.mu.
func (s *fetchSessions) unlinkTenantLocked(session *fetchSession) {
	t := s.byTenant[session.tenant.ID]
	t.lru.Remove(session.position.lru)
	if session.position.young != nil {
		t.young.Remove(session.position.young)
	} else {
		heap.Remove(&t.old, session.position.heapIndex)
	}

	if t.lru.Len() == 0 {
		delete(s.byTenant, session.tenant.ID)
	}
}

// linkOwnerLocked assigns a session to a connection. The caller must hold s.mu.
func (s *fetchSessions) linkOwnerLocked(session *fetchSession, owner <-chan struct{}) {
	owned := s.byOwner[owner]
	if owned == nil {
		owned = list.New()
		s.byOwner[owner] = owned
	}

	session.owner = owner
	session.position.owner = owned.PushBack(session)
}

// unlinkOwnerLocked removes a session from its connection's index. The caller must hold s.mu.
func (s *fetchSessions) unlinkOwnerLocked(session *fetchSession) {
	owned := s.byOwner[session.owner]
	owned.Remove(session.position.owner)
	if owned.Len() == 0 {
		delete(s.byOwner, session.owner)
	}
}

// touch marks a session as the most recently used.
func (t *tenantSessions) touch(session *fetchSession) { t.lru.MoveToFront(session.position.lru) }

// resized restores the order after a change of the session's reservedBytes.
func (t *tenantSessions) resized(session *fetchSession) {
	if session.position.young == nil {
		heap.Fix(&t.old, session.position.heapIndex)
	}
}

func (t *tenantSessions) leastRecentlyUsed() *fetchSession { return t.lru.Back().Value.(*fetchSession) }

// smallestEvictable returns the smallest session older than evictAfter, or nil. Each session moves
// from young to old only once, so the amortized time is logarithmic.
func (t *tenantSessions) smallestEvictable(now time.Time) *fetchSession {
	for t.young.Len() > 0 {
		oldest := t.young.Front().Value.(*fetchSession)
		if now.Sub(oldest.created) <= evictAfter {
			break
		}

		t.young.Remove(oldest.position.young)
		oldest.position.young = nil
		heap.Push(&t.old, oldest)
	}

	if len(t.old) == 0 {
		return nil
	}
	return t.old[0]
}

// sessionsBySize is a min-heap of sessions by reservedBytes. It implements heap.Interface.
type sessionsBySize []*fetchSession

func (h *sessionsBySize) Len() int { return len(*h) }

func (h *sessionsBySize) Less(i, j int) bool { return (*h)[i].reservedBytes < (*h)[j].reservedBytes }

func (h *sessionsBySize) Swap(i, j int) {
	sessions := *h
	sessions[i], sessions[j] = sessions[j], sessions[i]
	sessions[i].position.heapIndex = i
	sessions[j].position.heapIndex = j
}

func (h *sessionsBySize) Push(x any) {
	session := x.(*fetchSession)
	session.position.heapIndex = len(*h)
	*h = append(*h, session)
}

func (h *sessionsBySize) Pop() any {
	last := len(*h) - 1
	session := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return session
}
