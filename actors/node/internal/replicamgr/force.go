package replicamgr

import (
	"context"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/groupcommit"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Force has a replica of this node go on without lost ones. done is called once.
func (hs *Hosting) Force(s recovery.Step, done func(error)) {
	hs.errands.add(func() { done(hs.forceOne(s)) })
}

// errLed refuses a recovery of what needs none.
var errLed = errors.New("the shard has a leader")

// forceOne writes the operator's word into the log of a replica. One that runs is stopped for it
// and opened again; one that the image is too old to place begins with it.
func (hs *Hosting) forceOne(s recovery.Step) error {
	h := hs.replicas.now().byRaftGroup[s.RaftGroup]
	switch {
	case h == nil && hs.sleeps(s):
	case h == nil || h.ref.Replica != s.Replica:
		return fmt.Errorf("replica %d does not run here any more", s.Replica)
	case h.ref.View().Leader != 0:
		return errLed
	default:
		hs.halt(s.RaftGroup, h)
	}
	a, err := hs.forced(s)
	if err == nil {
		hs.here.Log.Warn("the operator has a replica go on without the majority of its shard", "partition", s.Name, "shard", s.RaftGroup, "replica", s.Replica,
			"lost", s.Lost, "at", a.State.Commit, "term", a.State.Term)
		hs.Write([]storage.Append{a})
	}
	if s.RaftGroup != metadata.MetaRaftGroup {
		return err // the next look at the image opens it
	}
	return errors.Join(err, hs.openMetaAgain())
}

// openMetaAgain opens the replica of __meta, which was stopped. If that fails the node ends:
// nothing opens it but a restart.
func (hs *Hosting) openMetaAgain() error {
	err := hs.OpenMeta()
	if err != nil {
		hs.here.FatalUnlessStopping(err)
	}
	return err
}

// sleeps reports whether a replica is on disk, and whole as far as is known, and was not opened
// yet.
func (hs *Hosting) sleeps(s recovery.Step) bool {
	state, err := hs.State(s.Replica)
	return err == nil && state.RaftGroup == s.RaftGroup && s.RaftGroup != metadata.MetaRaftGroup && !hs.lost.has(s.Replica)
}

// halt stops a replica and waits until all that it wrote is durable.
func (hs *Hosting) halt(s storage.RaftGroupID, h *hosted) {
	hs.replicas.change(nil, []storage.RaftGroupID{s})
	actors.AwaitAll(hs.here, h.address.Stop)
	hs.Groups.Forget(s)
	hs.Leaders.OnReplicaRemoved(s)
	hs.awaitJournal()
}

// forced makes the entries of a recovery.
func (hs *Hosting) forced(s recovery.Step) (storage.Append, error) {
	state, err := hs.State(s.Replica)
	if err != nil {
		return storage.Append{}, err
	}
	checkpoint, err := hs.Disk.Checkpoint(s.Replica)
	if err != nil {
		return storage.Append{}, err
	}
	f := raft.ForceOptions{State: state, Checkpoint: checkpoint, Entries: hs.Disk, Lost: s.Lost, Term: s.Term}
	// what the lost nodes gave out last is not known, and must not be given out again
	if s.RaftGroup == metadata.MetaRaftGroup {
		skip := metadata.SkipIDsCommand()
		data, err := skip.Encode()
		if err != nil {
			return storage.Append{}, err
		}
		f.ExtraEntries = append([][]byte{data}, s.Then...)
	}
	return raft.Force(f)
}

// awaitJournal waits until all that was given to the journal is durable.
func (hs *Hosting) awaitJournal() {
	done := make(chan struct{})
	hs.Journal.Write(groupcommit.Write{Done: func() { close(done) }})
	hs.awaitDurable(done)
}

// forceQuestion has a replica go on without lost ones; it is answered once that does.
var forceQuestion = rpc.Method[recovery.Step, rpc.Empty]{Name: "force"}

func (hs *Hosting) forceAsked(_ metadata.NodeID, s recovery.Step, reply func(rpc.Empty, error)) {
	hs.Force(s, func(err error) { reply(rpc.Empty{}, err) })
}

// ForceAt has a replica forced wherever it is.
func (hs *Hosting) ForceAt(ctx context.Context, s recovery.Step) error {
	if s.Node != hs.here.ID {
		_, err := forceQuestion.Call(ctx, hs.here.Transport, s.Node, s)
		return err
	}
	var failed error
	done := make(chan struct{})
	hs.Force(s, func(err error) { failed = err; close(done) })
	if hs.here.Wait(actors.Forever, done, ctx.Done()) != 0 {
		return ctx.Err()
	}
	return failed
}
