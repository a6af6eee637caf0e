package nodectx

import (
	"context"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Collector collects the responses to concurrent requests. It is safe for concurrent use.
type Collector[T any] struct {
	mu         sync.Mutex
	remaining  int  // outstanding responses; negative if responses arrive before Expect
	countKnown bool // set by Expect
	results    []T
	done       chan struct{} // closed after the last response
}

// NewCollector returns an empty Collector. The caller must call Expect.
func NewCollector[T any]() *Collector[T] { return &Collector[T]{done: make(chan struct{})} }

// NewCollectorExpecting returns a Collector that expects count responses.
func NewCollectorExpecting[T any](count int) *Collector[T] {
	c := NewCollector[T]()
	c.Expect(count)
	return c
}

// Expect sets the number of expected responses. It must be called only once.
func (c *Collector[T]) Expect(count int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.countKnown = true
	c.remaining += count
	c.closeIfComplete()
}

func (c *Collector[T]) closeIfComplete() {
	if c.countKnown && c.remaining == 0 {
		close(c.done)
	}
}

// Add records one response, which consists of zero or more results.
func (c *Collector[T]) Add(parts ...T) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results = append(c.results, parts...)
	c.remaining--
	c.closeIfComplete()
}

// Wait blocks until all responses have arrived or ctx is done, and returns the results received.
func (c *Collector[T]) Wait(ctx context.Context, r actors.Runtime) []T {
	r.Wait(actors.Forever, c.done, ctx.Done())
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.results)
}

// QueryPeers calls query concurrently for each live peer except skipped, and returns the results in
// the order of Peers.
func QueryPeers[T any](n *Node, skipped metadata.NodeID, query func(peer metadata.NodeID) T) []T {
	peers := slices.DeleteFunc(n.Peers(), func(id metadata.NodeID) bool { return id == skipped || !n.Alive(id) })
	results := make([]T, len(peers))
	actors.RunInBatches(n, len(peers), len(peers), func(i int) { results[i] = query(peers[i]) })
	return results
}
