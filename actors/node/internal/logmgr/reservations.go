package logmgr

import (
	"math"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Concurrent log compactions could each see the same free space and fill the disks together. All
// would abort, and their output would remain until a compaction completes, which the full disk
// prevents. A node therefore reserves the space first, notifies its peers and checks again before
// writing. On a conflict, the node with the higher ID yields.

// reservations tracks the bytes that running compactions have yet to write. It is safe for
// concurrent use.
type reservations struct {
	mu         sync.Mutex
	raftGroups map[storage.RaftGroupID]int64 // compactions led by this node
	peers      map[metadata.NodeID]spaceReport
}

// set records the remaining bytes of a locally led compaction.
func (r *reservations) set(s storage.RaftGroupID, bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.raftGroups == nil {
		r.raftGroups = make(map[storage.RaftGroupID]int64)
	}
	r.raftGroups[s] = bytes
}

// drop removes a reservation and reports whether it existed.
func (r *reservations) drop(s storage.RaftGroupID) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ok := r.raftGroups[s]
	delete(r.raftGroups, s)
	return ok
}

// localBytes returns the total bytes reserved by locally led compactions.
func (r *reservations) localBytes() (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, n := range r.raftGroups {
		bytes += n
	}
	return bytes
}

func (r *reservations) updatePeer(from metadata.NodeID, w spaceReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.peers == nil {
		r.peers = make(map[metadata.NodeID]spaceReport)
	}
	r.peers[from] = w
}

// peerHeadroom returns a peer's reported free bytes above its watermark, or math.MaxInt64 if it has
// not reported.
func (r *reservations) peerHeadroom(peer metadata.NodeID) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w, ok := r.peers[peer]; ok {
		return w.headroom
	}
	return math.MaxInt64
}

// competingReservations returns the bytes reserved by all compactions except that of s, and whether
// s must yield if they do not all fit.
func (mgr *Manager) competingReservations(s storage.RaftGroupID) (bytes int64, mustYield bool) {
	c := &mgr.Space.reservations
	c.mu.Lock()
	defer c.mu.Unlock()

	for other, n := range c.raftGroups {
		if other != s {
			bytes += n
			mustYield = mustYield || other < s
		}
	}

	for peer, report := range c.peers {
		if report.reserved > 0 && mgr.nodeCtx.Alive(peer) {
			bytes += report.reserved
			mustYield = mustYield || peer < mgr.nodeCtx.ID
		}
	}
	return bytes, mustYield
}

// reservationTimeout is the time to wait for lower-priority compactions to yield.
const reservationTimeout = 3 * time.Second

// reserveSpace reserves the remaining bytes of a compaction and reports whether it succeeded. The
// caller must call releaseSpace.
func (mgr *Manager) reserveSpace(ref *replica.Ref, remaining int64, started bool) bool {
	if !mgr.hasSpaceFor(ref, remaining, started) {
		return false
	}

	mgr.Space.reservations.set(ref.RaftGroup, remaining)
	if started {
		return true
	}

	// Check again after the peers know of the reservation, because they may have made their own.
	actors.RunConcurrently(mgr.nodeCtx, mgr.Space.peerNotifications()...)
	deadline := mgr.nodeCtx.Now().Add(reservationTimeout)
	for !mgr.hasSpaceFor(ref, remaining, false) {
		_, mustYield := mgr.competingReservations(ref.RaftGroup)
		if mustYield || mgr.nodeCtx.Stopped() || !mgr.nodeCtx.Now().Before(deadline) {
			mgr.releaseSpace(ref.RaftGroup)
			return false
		}
		mgr.nodeCtx.Sleep(spaceCheckInterval)
	}
	return true
}

// newScratchReserver returns a replica.Compactor's HasScratchSpace function. It reserves each
// addition to the file before checking it, so that concurrent compactions cannot count on the same
// space. The earlier additions are already missing from the free space. The caller must call
// releaseSpace.
func (mgr *Manager) newScratchReserver(ref *replica.Ref) func(fileBytes int64) bool {
	var written int64
	return func(fileBytes int64) bool {
		mgr.Space.reservations.set(ref.RaftGroup, fileBytes-written)
		written = fileBytes
		return mgr.hasSpaceFor(ref, fileBytes, false)
	}
}

// releaseSpace drops a compaction's reservation and notifies the peers.
func (mgr *Manager) releaseSpace(s storage.RaftGroupID) {
	if !mgr.Space.reservations.drop(s) {
		return
	}
	for _, notify := range mgr.Space.peerNotifications() {
		mgr.nodeCtx.StartTask(notify)
	}
}

// hasSpaceFor reports whether the remaining bytes of a compaction fit on every replica's disk,
// given the other reservations. A started compaction continues while no disk is low, because
// aborting would waste its output. Nodes that are down or full receive no data and are ignored;
// waiting for them would let the other disks fill up.
func (mgr *Manager) hasSpaceFor(ref *replica.Ref, remaining int64, started bool) bool {
	low := false
	headroom := int64(math.MaxInt64)
	for _, m := range ref.Members() {
		if !mgr.Space.IsPeerFull(m.Node) && mgr.nodeCtx.Alive(m.Node) {
			low = low || mgr.Space.IsLow(m.Node)
			headroom = min(headroom, mgr.Space.reservations.peerHeadroom(m.Node))
		}
	}

	if started {
		return !low || remaining <= mgr.Space.compactionHeadroom(true)
	}

	if low {
		headroom = math.MaxInt64 // no headroom is left; the low-disk allowance applies
	}
	reserved, _ := mgr.competingReservations(ref.RaftGroup)
	available := min(headroom, mgr.Space.compactionHeadroom(low)) - reserved
	return remaining <= available
}
