package replicamgr

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// localReplica is a replica that runs on this node.
type localReplica struct {
	ref     *replica.Ref
	address actors.Address
	members replica.Members // last assignment sent to the replica, at version
	version uint64
	// minImageIndex, set only for the metadata replica, is the index that the disk or the admitting
	// node knew to be committed when it was opened. It is immutable.
	minImageIndex uint64
}

// Replicas is the copy-on-write table of running replicas. Only the reconciliation goroutine
// modifies it.
type Replicas struct {
	current atomic.Pointer[replicaTable]
	mu      sync.Mutex // serializes updates
}

// replicaTable is an immutable snapshot of the running replicas.
type replicaTable struct {
	byRaftGroup map[storage.RaftGroupID]*localReplica
	// raftGroups is sorted, so that iteration is deterministic in the simulator.
	raftGroups []storage.RaftGroupID
	refs       []*replica.Ref // in the same order
}

// snapshot returns the current table. Related reads must use the same snapshot.
func (r *Replicas) snapshot() *replicaTable {
	if m := r.current.Load(); m != nil {
		return m
	}
	return &replicaTable{}
}

// Get returns the local replica of a Raft group, or nil.
func (r *Replicas) Get(s storage.RaftGroupID) *replica.Ref {
	if h := r.snapshot().byRaftGroup[s]; h != nil {
		return h.ref
	}
	return nil
}

// Each calls f for every replica in order of Raft group ID.
func (r *Replicas) Each(f func(*replica.Ref)) {
	for _, ref := range r.snapshot().refs {
		f(ref)
	}
}

// All returns the running replicas sorted by Raft group ID. The caller must not modify the slice.
func (r *Replicas) All() []*replica.Ref { return r.snapshot().refs }

// update publishes a new table with the given additions and removals.
func (r *Replicas) update(add map[storage.RaftGroupID]*localReplica, remove []storage.RaftGroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()

	before := r.snapshot()
	size := len(before.refs) + len(add)
	next := &replicaTable{
		byRaftGroup: maps.Clone(before.byRaftGroup),
		raftGroups:  make([]storage.RaftGroupID, 0, size),
		refs:        make([]*replica.Ref, 0, size),
	}
	if next.byRaftGroup == nil {
		next.byRaftGroup = make(map[storage.RaftGroupID]*localReplica, len(add))
	}
	maps.Copy(next.byRaftGroup, add)
	for _, s := range remove {
		delete(next.byRaftGroup, s)
	}

	changed := slices.AppendSeq(slices.Clone(remove), maps.Keys(add))
	slices.Sort(changed)

	// The ranges between the changes are copied in bulk, which is far cheaper than sorting the
	// table.
	from := 0
	for _, s := range slices.Compact(changed) {
		at, existed := slices.BinarySearch(before.raftGroups, s)
		next.raftGroups = append(next.raftGroups, before.raftGroups[from:at]...)
		next.refs = append(next.refs, before.refs[from:at]...)
		from = at
		if existed {
			from++
		}

		if h := next.byRaftGroup[s]; h != nil {
			next.raftGroups = append(next.raftGroups, s)
			next.refs = append(next.refs, h.ref)
		}
	}
	next.raftGroups = append(next.raftGroups, before.raftGroups[from:]...)
	next.refs = append(next.refs, before.refs[from:]...)

	r.current.Store(next)
}

// Stop stops all replicas and waits for each to finish its last mailbox batch.
func (r *Replicas) Stop(w actors.Runtime) {
	var stops []func(done func())
	for _, h := range r.snapshot().byRaftGroup {
		stops = append(stops, h.address.Stop)
	}
	actors.AwaitAll(w, stops...)
}
