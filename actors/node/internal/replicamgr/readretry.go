package replicamgr

import (
	"errors"
	"sync"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Read errors can be transient, for example with a weak sector or a storage path failover.
// Quarantine is permanent, and with shared storage it could affect all replicas of a partition
// simultaneously. A failed read is therefore retried before it counts as corruption.

// readRetry tracks the retry of a replica's failed read.
type readRetry struct {
	done       chan struct{} // closed when the retry completes
	corruption error         // the retry's error, or corruption found meanwhile; final once done is closed
}

// readRetries holds the pending retries and the retries that confirmed corruption.
type readRetries struct {
	mu        sync.Mutex
	byReplica map[storage.ReplicaID]*readRetry
}

// get returns a replica's retry, or nil.
func (rr *readRetries) get(r storage.ReplicaID) *readRetry {
	rr.mu.Lock()
	defer rr.mu.Unlock()
	return rr.byReplica[r]
}

// getOrCreate returns a replica's retry and whether this call created it.
func (rr *readRetries) getOrCreate(r storage.ReplicaID) (retry *readRetry, created bool) {
	rr.mu.Lock()
	defer rr.mu.Unlock()

	if known := rr.byReplica[r]; known != nil {
		return known, false
	}

	if rr.byReplica == nil {
		rr.byReplica = make(map[storage.ReplicaID]*readRetry)
	}
	rr.byReplica[r] = &readRetry{done: make(chan struct{})}
	return rr.byReplica[r], true
}

// markCorrupt records corruption that another read found during a pending retry. The suspended
// replica would ignore the notification.
func (rr *readRetries) markCorrupt(r storage.ReplicaID, corruption error) {
	rr.mu.Lock()
	defer rr.mu.Unlock()
	if retry := rr.byReplica[r]; retry != nil && retry.corruption == nil {
		retry.corruption = corruption
	}
}

// finish completes a retry. corruption is nil if the retry found none.
func (rr *readRetries) finish(r storage.ReplicaID, corruption error) {
	rr.mu.Lock()
	defer rr.mu.Unlock()

	retry := rr.byReplica[r]
	if corruption != nil {
		retry.corruption = corruption
	}

	// A confirmed corruption stays in the map, so that a later I/O error counts as corruption
	// without another retry.
	if retry.corruption == nil {
		delete(rr.byReplica, r)
	}
	close(retry.done)
}

// confirmByRetry reports whether a completed retry has confirmed corruption. If no retry exists, it
// schedules read after storage.ReadRetryDelay, and the replica is notified if that fails.
func (mgr *Manager) confirmByRetry(r storage.ReplicaID, read func() error) bool {
	retry, created := mgr.readRetries.getOrCreate(r)
	if created {
		mgr.nodeCtx.StartTask(func() { mgr.retryRead(r, read) })
	}

	select {
	case <-retry.done:
		return retry.corruption != nil
	default:
		return false
	}
}

func (mgr *Manager) retryRead(r storage.ReplicaID, read func() error) {
	mgr.nodeCtx.Sleep(storage.ReadRetryDelay)
	if mgr.nodeCtx.Stopped() {
		return
	}

	err := read()
	if !errors.Is(err, storage.ErrCorrupt) {
		mgr.nodeCtx.Log.Warn("disk read error was transient; retry found no corruption", "replica", r, "error", err)
		mgr.readRetries.finish(r, nil)
		return
	}

	mgr.readRetries.finish(r, err)
	mgr.reportCorruption(r, err, read)
}

// handleTransientReadError handles a replica that suspended itself after a read error. It reopens
// the replica if the retry succeeds, and quarantines it otherwise.
func (mgr *Manager) handleTransientReadError(s storage.RaftGroupID, r storage.ReplicaID, cause error) {
	mgr.nodeCtx.Log.Warn("replica suspended after a log read error; waiting for retry",
		"partition", mgr.nodeCtx.RaftGroupName(s),
		"raft_group", s, "replica", r, "error", cause)

	retry := mgr.readRetries.get(r)
	mgr.nodeCtx.StartTask(func() {
		if retry != nil && mgr.nodeCtx.Wait(actors.Forever, retry.done, mgr.nodeCtx.Stopping) != 0 {
			return
		}
		if retry != nil && retry.corruption != nil {
			replicaHost{mgr: mgr}.Quarantine(s, r, retry.corruption)
			return
		}
		mgr.tasks.add(func() { mgr.reopen(s, r) })
	})
}

// reopen stops a replica so that the next reconciliation opens it again. Only the reconciliation
// goroutine may call it.
func (mgr *Manager) reopen(s storage.RaftGroupID, r storage.ReplicaID) {
	h := mgr.replicas.snapshot().byRaftGroup[s]
	if h == nil || h.ref.Replica != r {
		return
	}
	mgr.stopReplica(s, h)
	if s == metadata.MetaRaftGroup {
		_ = mgr.reopenMeta() // an error has already failed the node
	}
}

// retryingStore waits for the retry of a failed read instead of returning a transient error.
type retryingStore struct{ checkedStore }

// RetryingStore is like Store, but a failed read blocks for several seconds until it has been
// retried. Actors must not use it.
func (mgr *Manager) RetryingStore() storage.Store {
	return retryingStore{checkedStore: checkedStore{Store: mgr.Disk, mgr: mgr}}
}

// Entries implements storage.Store.
func (s retryingStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	entries, err := s.checkedStore.Entries(r, lo, hi, maxBytes)
	if s.waitForRetry(r, err) {
		return s.checkedStore.Entries(r, lo, hi, maxBytes)
	}
	return entries, err
}

// Checkpoint implements storage.Store.
func (s retryingStore) Checkpoint(r storage.ReplicaID) (*storage.Checkpoint, error) {
	c, err := s.checkedStore.Checkpoint(r)
	if s.waitForRetry(r, err) {
		return s.checkedStore.Checkpoint(r)
	}
	return c, err
}

// waitForRetry blocks until the retry completes if err is a first read failure. It reports whether
// the caller should read again.
func (s retryingStore) waitForRetry(r storage.ReplicaID, err error) bool {
	if !errors.Is(err, errTransient) || !errors.Is(err, storage.ErrCorrupt) {
		return false
	}
	retry := s.mgr.readRetries.get(r)
	if retry == nil {
		// The retry has already finished without finding corruption, which removed it.
		return true
	}
	return s.mgr.nodeCtx.Wait(actors.Forever, retry.done, s.mgr.nodeCtx.Stopping) == 0
}
