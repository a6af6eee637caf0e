package preauth

import (
	"container/heap"
	"container/list"
	"net/netip"
)

// evictionQueue orders connections for eviction: by the connection count of their source, then by
// age. In a reconnect storm, every new connection causes an eviction, so the selection must not
// scan all connections. The zero value is empty.
type evictionQueue[G comparable] struct {
	len     int
	sources map[netip.Prefix]*sourceConns[G]
	busiest sourceHeap[G]
}

// sourceConns holds the connections of one source address. It is never empty.
type sourceConns[G comparable] struct {
	entries list.List // *entry[G] values, oldest first
	index   int       // position in the sourceHeap
}

func (s *sourceConns[G]) oldest() *entry[G] { return s.entries.Front().Value.(*entry[G]) }

// insert adds e in order of arrival. Only a connection that has lost its protection is not the
// newest.
func (s *sourceConns[G]) insert(e *entry[G]) *list.Element {
	newest := s.entries.Back()
	if newest == nil || newest.Value.(*entry[G]).sequence < e.sequence {
		return s.entries.PushBack(e)
	}

	next := s.entries.Front()
	for next.Value.(*entry[G]).sequence < e.sequence {
		next = next.Next()
	}
	return s.entries.InsertBefore(e, next)
}

// first returns the next connection to evict. q must not be empty.
func (q *evictionQueue[G]) first() *entry[G] { return q.busiest[0].oldest() }

func (q *evictionQueue[G]) add(e *entry[G]) {
	q.len++
	if source := q.sources[e.from]; source != nil {
		e.inUnprotected = source.insert(e)
		heap.Fix(&q.busiest, source.index)
		return
	}

	if q.sources == nil {
		q.sources = make(map[netip.Prefix]*sourceConns[G])
	}
	source := &sourceConns[G]{}
	e.inUnprotected = source.insert(e)
	q.sources[e.from] = source
	heap.Push(&q.busiest, source)
}

func (q *evictionQueue[G]) remove(e *entry[G]) {
	source := q.sources[e.from]
	source.entries.Remove(e.inUnprotected)
	e.inUnprotected = nil
	q.len--

	if source.entries.Len() > 0 {
		heap.Fix(&q.busiest, source.index)
		return
	}
	heap.Remove(&q.busiest, source.index)
	delete(q.sources, e.from)
}

// sourceHeap is a heap whose first source has the most connections, and among those the oldest.
type sourceHeap[G comparable] []*sourceConns[G]

// Len implements heap.Interface.
func (h *sourceHeap[G]) Len() int { return len(*h) }

// Less implements heap.Interface.
func (h *sourceHeap[G]) Less(i, j int) bool {
	a, b := (*h)[i], (*h)[j]
	if a.entries.Len() != b.entries.Len() {
		return a.entries.Len() > b.entries.Len()
	}
	return a.oldest().sequence < b.oldest().sequence
}

// Swap implements heap.Interface.
func (h *sourceHeap[G]) Swap(i, j int) {
	sources := *h
	sources[i], sources[j] = sources[j], sources[i]
	sources[i].index = i
	sources[j].index = j
}

// Push implements heap.Interface.
func (h *sourceHeap[G]) Push(value any) {
	source := value.(*sourceConns[G])
	source.index = len(*h)
	*h = append(*h, source)
}

// Pop implements heap.Interface.
func (h *sourceHeap[G]) Pop() any {
	last := len(*h) - 1
	source := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	return source
}
