package replicamgr

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

// A Raft group's only voter cannot be rebuilt, and no election depends on its log. A corrupt entry that
// it has applied therefore fails only the reads of that entry (ADR 10).

// salvageRemedy is the advice for corrupt data that has no other copy.
const salvageRemedy = "restore the files, or stop the node and recover the intact records with `troupe salvage`"

// corruptRead is a failed read of a replica that remains in service.
type corruptRead struct {
	ref   *replica.Ref
	cause error
	retry func() error // repeats the read
	since time.Time
}

// corruptReads holds one corruptRead per replica. The zero value is ready to use.
type corruptReads struct {
	mu        sync.Mutex
	byReplica map[storage.ReplicaID]corruptRead
}

// add records a read unless its replica has one, and reports whether it did.
func (c *corruptReads) add(read corruptRead) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	if _, known := c.byReplica[read.ref.Replica]; known {
		return false
	}

	if c.byReplica == nil {
		c.byReplica = make(map[storage.ReplicaID]corruptRead)
	}
	c.byReplica[read.ref.Replica] = read
	return true
}

func (c *corruptReads) remove(r storage.ReplicaID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byReplica, r)
}

// list returns the reads sorted by replica ID.
func (c *corruptReads) list() (all []corruptRead) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range slices.Sorted(maps.Keys(c.byReplica)) {
		all = append(all, c.byReplica[r])
	}
	return all
}

// isOnlyVoter reports whether the metadata lists r as the only current voter of its Raft group.
func (mgr *Manager) isOnlyVoter(s storage.RaftGroupID, r storage.ReplicaID) bool {
	p := mgr.nodeCtx.Image().RaftGroup(s)
	if p == nil {
		return false
	}
	voters := p.CurrentVoters()
	return len(voters) == 1 && voters[0].ID == r
}

// tolerateCorruption records a corrupt read of a replica that remains in service.
func (mgr *Manager) tolerateCorruption(ref *replica.Ref, cause error, retry func() error) {
	read := corruptRead{ref: ref, cause: cause, retry: retry, since: mgr.nodeCtx.Now()}
	if !mgr.corruptReads.add(read) {
		return
	}

	mgr.nodeCtx.Log.Error("the only copy of a log is corrupt; serving its intact records",
		"partition", mgr.nodeCtx.RaftGroupName(ref.RaftGroup), "raft_group", ref.RaftGroup, "replica", ref.Replica,
		"error", cause, "remedy", salvageRemedy, "event", "replica.corrupt")

	// A restart could not replay a corrupt entry that follows the checkpoint.
	ref.Send(&replica.Checkpoint{Done: func() {}})
}

// recheckCorruptReads repeats the corrupt reads. It clears those whose entries were deleted or
// restored, and quarantines a replica that is no longer the only voter.
func (mgr *Manager) recheckCorruptReads() {
	for _, read := range mgr.corruptReads.list() {
		r := read.ref.Replica
		if err := read.retry(); !errors.Is(err, storage.ErrCorrupt) {
			mgr.corruptReads.remove(r)
		} else if !mgr.isOnlyVoter(read.ref.RaftGroup, r) {
			mgr.corruptReads.remove(r)
			mgr.reportCorruption(r, err, read.retry)
		}
	}
}

// CorruptLogs describes the replicas that are in service although a part of their log is corrupt.
func (mgr *Manager) CorruptLogs() (all []clusterhealth.Condition) {
	for _, read := range mgr.corruptReads.list() {
		all = append(all, clusterhealth.Condition{
			RaftGroup: read.ref.RaftGroup,
			Replica:   read.ref.Replica,
			Kind:      clusterhealth.LogCorrupt,
			MS:        mgr.nodeCtx.Now().Sub(read.since).Milliseconds(),
			Detail:    fmt.Sprintf("%v; %s", read.cause, salvageRemedy),
		})
	}
	return all
}

// CheckpointOnlyVoters checkpoints the replicas that cannot be rebuilt, so that they can restart even if
// their latest entries become corrupt. It returns when the checkpoints are durable, ctx is done or the
// node fails. It does nothing if disk space is low.
func (mgr *Manager) CheckpointOnlyVoters(ctx context.Context) {
	if !mgr.Space.HasSpace() {
		return
	}

	var pending []chan struct{}
	mgr.replicas.Each(func(ref *replica.Ref) {
		if mgr.isOnlyVoter(ref.RaftGroup, ref.Replica) {
			done := make(chan struct{})
			pending = append(pending, done)
			ref.Send(&replica.Checkpoint{Done: func() { close(done) }})
		}
	})

	for _, done := range pending {
		mgr.nodeCtx.Wait(actors.Forever, done, ctx.Done(), mgr.nodeCtx.Failed)
	}
}
