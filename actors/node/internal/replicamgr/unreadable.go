package replicamgr

import (
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// failedReadInterval is the time between repetitions of a read that failed without corruption.
const failedReadInterval = time.Second

// isUnreadable reports whether err is the failure to read data that exists and may be intact. The
// usual causes are a file's permissions and the limit on open files.
func isUnreadable(err error) bool {
	switch {
	case err == nil, errors.Is(err, storage.ErrCorrupt), errors.Is(err, storage.ErrClosed):
		return false
	case errors.Is(err, storage.ErrNotFound), errors.Is(err, storage.ErrOutOfRange):
		return false
	}
	return true
}

// failedReads holds at most one failing read per replica. The zero value is ready to use.
type failedReads struct {
	mu        sync.Mutex
	byReplica map[storage.ReplicaID]error
}

// add records a failure unless the replica has one, and reports whether it did.
func (f *failedReads) add(r storage.ReplicaID, cause error) bool {
	f.mu.Lock()
	defer f.mu.Unlock()

	if f.byReplica[r] != nil {
		return false
	}
	if f.byReplica == nil {
		f.byReplica = make(map[storage.ReplicaID]error)
	}
	f.byReplica[r] = cause
	return true
}

func (f *failedReads) remove(r storage.ReplicaID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.byReplica, r)
}

func (f *failedReads) snapshot() map[storage.ReplicaID]error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return maps.Clone(f.byReplica)
}

// watchFailedRead logs a replica's first failed read, and repeats it until it no longer fails. The
// failure therefore remains known while no client reads, and ends as soon as its cause does.
func (mgr *Manager) watchFailedRead(r storage.ReplicaID, cause error, retry func() error) {
	if !mgr.failedReads.add(r, cause) {
		return
	}

	// The reader may be an actor or a request handler, which must not wait.
	mgr.nodeCtx.StartTask(func() {
		defer mgr.failedReads.remove(r)

		partition := mgr.nodeCtx.RaftGroupName(mgr.raftGroupsByReplica()[r])
		mgr.nodeCtx.Log.Warn("failed to read the log; retrying until it is readable",
			"partition", partition, "replica", r, "error", cause, "event", "replica.unreadable")
		for {
			mgr.nodeCtx.Sleep(failedReadInterval)
			if mgr.nodeCtx.Stopped() || !isUnreadable(retry()) {
				return
			}
		}
	})
}

// raftGroupsByReplica maps the running replicas to their Raft groups.
func (mgr *Manager) raftGroupsByReplica() map[storage.ReplicaID]storage.RaftGroupID {
	raftGroups := make(map[storage.ReplicaID]storage.RaftGroupID)
	mgr.replicas.Each(func(ref *replica.Ref) { raftGroups[ref.Replica] = ref.RaftGroup })
	return raftGroups
}

// UnreadableLogs describes the replicas whose data currently cannot be read, sorted by replica ID.
// The Raft group is 0 if the replica is not running.
func (mgr *Manager) UnreadableLogs() []clusterhealth.Condition {
	causes := mgr.failedReads.snapshot()
	if len(causes) == 0 {
		return nil
	}

	var all []clusterhealth.Condition
	raftGroups := mgr.raftGroupsByReplica()
	for _, r := range slices.Sorted(maps.Keys(causes)) {
		all = append(all, clusterhealth.Condition{
			RaftGroup: raftGroups[r], Replica: r, Kind: clusterhealth.ReadFailing, Detail: causes[r].Error(),
		})
	}
	return all
}
