package membership

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// A node serves RPCs only to verified cluster members. A node of another cluster, or any program
// that implements the peer protocol, must not read data or change leaderships, metadata or logs.
// The handshake and join RPCs are exempt.

const (
	maxQueuedRPCsPerPeer = 256      // RPCs waiting for the peer's verification
	maxQueuedRPCBytes    = 16 << 20 // across all peers; a single request can be this large
	queuedRPCTimeout     = 30 * time.Second
)

var (
	errUnverified   = errors.New("the caller is not yet verified as a cluster member: retry the request")
	errDisconnected = errors.New("the caller disconnected before it was verified")
)

// queuedRPC is a request that waits for its sender's verification.
type queuedRPC struct {
	kind     string
	body     []byte
	reply    func([]byte, error)
	queuedAt time.Time
}

// unverifiedQueue holds RPCs from unverified peers, in arrival order per peer. Every RPC gets a
// response: it is dispatched, rejected if the queue is full, or failed on disconnect or timeout.
// The timeout is needed because a foreign node may stay connected indefinitely. It is safe for
// concurrent use.
type unverifiedQueue struct {
	mu     sync.Mutex
	byPeer map[metadata.NodeID][]queuedRPC
	bytes  int
}

// add enqueues an RPC. It returns false if the queue is full.
func (u *unverifiedQueue) add(from metadata.NodeID, q queuedRPC) bool {
	u.mu.Lock()
	defer u.mu.Unlock()

	if len(u.byPeer[from]) >= maxQueuedRPCsPerPeer || u.bytes+len(q.body) > maxQueuedRPCBytes {
		return false
	}

	if u.byPeer == nil {
		u.byPeer = make(map[metadata.NodeID][]queuedRPC)
	}
	u.byPeer[from] = append(u.byPeer[from], q)
	u.bytes += len(q.body)
	return true
}

// removePeer removes and returns all RPCs from a peer.
func (u *unverifiedQueue) removePeer(from metadata.NodeID) []queuedRPC {
	u.mu.Lock()
	defer u.mu.Unlock()

	all := u.byPeer[from]
	delete(u.byPeer, from)
	for _, q := range all {
		u.bytes -= len(q.body)
	}
	return all
}

// removeOlderThan removes and returns the RPCs queued before the given time.
func (u *unverifiedQueue) removeOlderThan(before time.Time) (all []queuedRPC) {
	u.mu.Lock()
	defer u.mu.Unlock()

	for _, from := range slices.Sorted(maps.Keys(u.byPeer)) { // sorted for deterministic simulation
		waiting := u.byPeer[from]
		firstFresh := slices.IndexFunc(waiting, func(q queuedRPC) bool { return !q.queuedAt.Before(before) })
		if firstFresh < 0 {
			firstFresh = len(waiting)
		}

		for _, q := range waiting[:firstFresh] {
			u.bytes -= len(q.body)
		}
		all = append(all, waiting[:firstFresh]...)
		u.byPeer[from] = waiting[firstFresh:]
		if len(u.byPeer[from]) == 0 {
			delete(u.byPeer, from)
		}
	}
	return all
}

// failExpiredRPCs fails the RPCs that have exceeded queuedRPCTimeout.
func (m *Manager) failExpiredRPCs() {
	for _, q := range m.unverified.removeOlderThan(m.nodeCtx.Now().Add(-queuedRPCTimeout)) {
		q.reply(nil, errUnverified)
	}
}

// HandleRPC dispatches an RPC immediately if the peer is verified or the method does not require
// that. Otherwise it queues the RPC and starts verification.
func (m *Manager) HandleRPC(from metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	if m.rpcs.AllowsUnverified(kind) || m.verified.Has(from) {
		m.rpcs.Dispatch(from, kind, body, reply)
		return
	}

	queued := queuedRPC{kind: kind, body: bytes.Clone(body), reply: reply, queuedAt: m.nodeCtx.Now()}
	if !m.unverified.add(from, queued) {
		reply(nil, errUnverified)
		return
	}

	m.startVerification(from)
	if m.verified.Has(from) { // verification may have finished before the RPC was queued
		m.dispatchQueuedRPCs(from)
	}
}

// dispatchQueuedRPCs dispatches the queued RPCs of a newly verified peer.
func (m *Manager) dispatchQueuedRPCs(from metadata.NodeID) {
	for _, q := range m.unverified.removePeer(from) {
		m.rpcs.Dispatch(from, q.kind, q.body, q.reply)
	}
}

// failQueuedRPCs fails the queued RPCs of a disconnected peer.
func (m *Manager) failQueuedRPCs(from metadata.NodeID) {
	for _, q := range m.unverified.removePeer(from) {
		q.reply(nil, errDisconnected)
	}
}
