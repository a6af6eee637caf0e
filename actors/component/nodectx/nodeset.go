package nodectx

import (
	"sync"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// NodeSet is a set of node IDs that is safe for concurrent use. The zero value is empty.
type NodeSet struct {
	mu      sync.RWMutex
	members map[metadata.NodeID]bool
}

// Set adds n if present is true and removes it otherwise.
func (s *NodeSet) Set(n metadata.NodeID, present bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.members == nil {
		s.members = make(map[metadata.NodeID]bool)
	}
	s.members[n] = present
}

// Has reports whether a node is in the set.
func (s *NodeSet) Has(n metadata.NodeID) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.members[n]
}

// RunIfPresent calls f if n is in the set and reports whether it did. Removal of n blocks until f
// returns. f must not block or access the set.
func (s *NodeSet) RunIfPresent(n metadata.NodeID, f func()) bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if s.members[n] {
		f()
	}
	return s.members[n]
}

// AddIfAbsent adds n and reports whether it was absent. The check and the insertion are not atomic.
func (s *NodeSet) AddIfAbsent(n metadata.NodeID) bool {
	if s.Has(n) {
		return false
	}
	s.Set(n, true)
	return true
}
