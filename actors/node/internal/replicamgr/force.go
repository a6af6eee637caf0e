package replicamgr

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// ForceLocal schedules the forced recovery of a local replica without its lost members. It calls
// done exactly once.
func (mgr *Manager) ForceLocal(s recovery.Step, done func(error)) {
	// On the reconciliation goroutine, nothing can reopen the replica between its stop and the
	// forced write.
	mgr.tasks.add(func() { done(mgr.forceReplica(s)) })
}

// ErrHasLeader rejects the forced recovery of a replica that still knows a leader. The replica is
// unchanged, so the step can be repeated.
var ErrHasLeader = errors.New("the Raft group has a leader")

// forceReplica appends the forced membership change to a replica's log. A running replica is
// stopped and reopened. A replica that is newer than the image applies the change when it is first
// opened.
func (mgr *Manager) forceReplica(s recovery.Step) error {
	h := mgr.replicas.snapshot().byRaftGroup[s.RaftGroup]
	switch {
	case h == nil && mgr.isStoredButUnopened(s):
		// There is no actor to stop.
	case h == nil || h.ref.Replica != s.Replica:
		return fmt.Errorf("replica %d is no longer running on this node", s.Replica)
	case h.ref.View().Leader != 0:
		return ErrHasLeader
	default:
		mgr.stopReplica(s.RaftGroup, h)
	}

	a, err := mgr.buildRecoveryAppend(s)
	if err == nil {
		mgr.nodeCtx.Log.Warn("forcing replica recovery without quorum at operator request",
			"partition", s.Name, "raft_group", s.RaftGroup, "replica", s.Replica,
			"lost", s.Lost, "commit_index", a.State.Commit, "term", a.State.Term, "event", "replica.force_recovered")
		mgr.write([]storage.Append{a})
	}

	if s.RaftGroup != metadata.MetaRaftGroup {
		return err // the next reconciliation reopens the replica
	}
	return errors.Join(err, mgr.reopenMeta())
}

// reopenMeta opens the stopped metadata replica. An error is fatal, because only a restart would
// open it again.
func (mgr *Manager) reopenMeta() error {
	err := mgr.OpenMeta()
	if err != nil {
		mgr.nodeCtx.FatalUnlessStopping(err)
	}
	return err
}

// isStoredButUnopened reports whether the step's partition replica is on disk and not known to be
// corrupt. The caller has checked that it is not running.
func (mgr *Manager) isStoredButUnopened(s recovery.Step) bool {
	state, err := State(mgr.Disk, s.Replica)
	isStored := err == nil && state.RaftGroup == s.RaftGroup
	return isStored && s.RaftGroup != metadata.MetaRaftGroup && !mgr.lost.has(s.Replica)
}

// stopReplica stops a replica and waits until its writes are durable.
func (mgr *Manager) stopReplica(s storage.RaftGroupID, h *localReplica) {
	mgr.replicas.update(nil, []storage.RaftGroupID{s})
	mgr.assignment.markDirty(s)
	actors.AwaitAll(mgr.nodeCtx, h.address.Stop)
	mgr.Coordinators.StopRaftGroup(s)
	mgr.Leaders.OnReplicaRemoved(s)
	mgr.flushWrites()
}

// buildRecoveryAppend returns the write that performs a recovery step.
func (mgr *Manager) buildRecoveryAppend(s recovery.Step) (storage.Append, error) {
	state, err := State(mgr.Disk, s.Replica)
	if err != nil {
		return storage.Append{}, err
	}
	checkpoint, err := mgr.Disk.Checkpoint(s.Replica)
	if err != nil {
		return storage.Append{}, err
	}

	f := raft.ForceOptions{State: state, Checkpoint: checkpoint, Entries: mgr.Disk, Lost: s.Lost, Term: s.Term}
	// The lost nodes may have allocated IDs that this replica has not seen. They must not be
	// reused.
	if s.RaftGroup == metadata.MetaRaftGroup {
		skip := metadata.SkipIDsCommand()
		data, err := skip.Encode()
		if err != nil {
			return storage.Append{}, err
		}
		f.ExtraEntries = append([][]byte{data}, s.ExtraCommands...)
	}
	return raft.Force(f)
}

// flushWrites blocks until all previously submitted writes are durable.
func (mgr *Manager) flushWrites() {
	done := make(chan struct{})
	mgr.Writer.Write(groupcommit.Write{Done: func() { close(done) }})
	awaitDurable(mgr.nodeCtx, done)
}

// forceRPC executes a recovery step on the receiver and responds when it is complete.
var forceRPC = rpc.Method[recovery.Step, forceResult]{Name: "force-recovery"}

// forceResult is the response to forceRPC.
type forceResult struct {
	HasLeader bool `json:"HasLeader,omitempty"` // the step failed with ErrHasLeader
}

func (mgr *Manager) handleForce(_ metadata.NodeID, s recovery.Step, reply func(forceResult, error)) {
	mgr.ForceLocal(s, func(err error) {
		if errors.Is(err, ErrHasLeader) {
			reply(forceResult{HasLeader: true}, nil)
			return
		}
		reply(forceResult{}, err)
	})
}

// ForceRecovery executes a recovery step on the node that hosts its replica and waits for the
// result.
func (mgr *Manager) ForceRecovery(ctx context.Context, s recovery.Step) error {
	if s.Node != mgr.nodeCtx.ID {
		result, err := forceRPC.Call(ctx, mgr.nodeCtx.Transport, s.Node, s)
		if result.HasLeader {
			return ErrHasLeader
		}
		return err
	}

	var failed error
	done := make(chan struct{})
	mgr.ForceLocal(s, func(err error) {
		failed = err
		close(done)
	})
	if mgr.nodeCtx.Wait(actors.Forever, done, ctx.Done()) != 0 {
		return ctx.Err()
	}
	return failed
}
