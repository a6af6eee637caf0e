package raft

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/confchange"
	"go.etcd.io/raft/v3/raftpb"
	"go.etcd.io/raft/v3/tracker"
	"google.golang.org/protobuf/proto"

	"github.com/troupe-mq/troupe/storage"
)

// ForceOptions describes a surviving replica, and the members that Force removes from its group.
type ForceOptions struct {
	State      storage.State // state of the stopped replica
	Checkpoint *storage.Checkpoint
	Entries    Reader
	Lost       []storage.ReplicaID // permanently lost members
	Term       uint64              // must exceed the term of every surviving replica
	// ExtraEntries are payloads appended directly after the membership changes, before any new
	// proposal.
	ExtraEntries [][]byte
}

// Force returns a write that removes permanently lost members without a quorum. It bypasses Raft's
// safety guarantees at an operator's request: entries stored only on the lost members are lost, and
// split brain results if a lost member is still running.
//
// The caller must choose the surviving replica with the highest last term and then the highest last
// index, which has every entry that any survivor knows to be committed. The write appends one
// removal per lost member and marks the entire log committed. Other survivors receive the entries
// by normal replication.
func Force(f ForceOptions) (storage.Append, error) {
	if f.Term <= f.State.Term || f.Term <= f.State.Last.Term {
		return storage.Append{}, fmt.Errorf("raft: forced recovery term %d must exceed replica term %d",
			f.Term, f.State.Term)
	}

	conf, err := MembersAtEnd(f.State, f.Checkpoint, f.Entries)
	if err != nil {
		return storage.Append{}, err
	}

	state := f.State
	a := storage.Append{}
	for _, change := range f.removalChanges(conf) {
		data, err := proto.Marshal(change)
		if err != nil {
			return a, fmt.Errorf("raft: forced recovery: encode membership change: %w", err)
		}
		state.Last = storage.Position{Index: state.Last.Index + 1, Term: f.Term}
		a.Entries = append(a.Entries, &raftpb.Entry{
			Type:  raftpb.EntryConfChangeV2.Enum(),
			Index: new(state.Last.Index),
			Term:  new(f.Term),
			Data:  data,
		})
	}
	if len(a.Entries) == 0 && !f.hasLostVoterAtCommit() {
		return a, fmt.Errorf("raft: forced recovery: none of the lost replicas %v is a member", f.Lost)
	}

	for _, data := range f.ExtraEntries {
		state.Last = storage.Position{Index: state.Last.Index + 1, Term: f.Term}
		a.Entries = append(a.Entries, &raftpb.Entry{
			Type:  raftpb.EntryNormal.Enum(),
			Index: new(state.Last.Index),
			Term:  new(f.Term),
			Data:  data,
		})
	}

	state.Term = f.Term
	state.Vote = 0

	// The removals take effect only after they are committed, which the old membership can no
	// longer achieve. Everything before them is thereby committed too, even if it was never
	// acknowledged.
	state.Commit = state.Last.Index
	a.State = state
	return a, nil
}

// hasLostVoterAtCommit reports whether a lost replica is a voter as of the commit index. If an
// uncommitted entry already removes it, committing the log is sufficient.
func (f *ForceOptions) hasLostVoterAtCommit() bool {
	conf, err := MembersAt(f.State.Commit, f.State, f.Checkpoint, f.Entries)
	if err != nil {
		return false
	}

	voters := slices.Concat(conf.GetVoters(), conf.GetVotersOutgoing())
	return slices.ContainsFunc(voters, f.isLost)
}

func (f *ForceOptions) isLost(r uint64) bool { return slices.Contains(f.Lost, storage.ReplicaID(r)) }

// MembersAtEnd returns the membership as of the last log entry, whether committed or not.
func MembersAtEnd(state storage.State, checkpoint *storage.Checkpoint, log Reader) (*raftpb.ConfState, error) {
	return MembersAt(state.Last.Index, state, checkpoint, log)
}

// MembersAt returns the membership as of index, or as of the checkpoint if that is later. etcd/raft
// uses the membership as of the commit index.
func MembersAt(
	index uint64, state storage.State, checkpoint *storage.Checkpoint, log Reader,
) (*raftpb.ConfState, error) {
	if checkpoint == nil || checkpoint.Conf == nil {
		return nil, fmt.Errorf("raft: a checkpoint with the group membership is required")
	}

	t := tracker.MakeProgressTracker(1, 0)
	cfg, progress, err := confchange.Restore(confchange.Changer{Tracker: t, LastIndex: 1}, checkpoint.Conf)
	if err != nil {
		return nil, fmt.Errorf("raft: restore membership from checkpoint: %w", err)
	}
	t.Config, t.Progress = cfg, progress

	for next := checkpoint.Index + 1; next <= index; {
		entries, err := log.Entries(state.Replica, next, index+1, 1<<20)
		if err != nil {
			return nil, fmt.Errorf("raft: read log after checkpoint: %w", err)
		}
		for _, e := range entries {
			next = e.GetIndex() + 1
			if err := applyConfChangeEntry(&t, e); err != nil {
				return nil, fmt.Errorf("raft: entry %d: %w", e.GetIndex(), err)
			}
		}
	}

	return t.ConfState(), nil
}

// applyConfChangeEntry applies e to t if e is a membership change.
func applyConfChangeEntry(t *tracker.ProgressTracker, e *raftpb.Entry) error {
	change, err := decodeConfChange(e)
	if err != nil || change == nil {
		return err
	}

	c := change.AsV2()
	changer := confchange.Changer{Tracker: *t, LastIndex: e.GetIndex()}
	var cfg tracker.Config
	var progress tracker.ProgressMap
	autoLeave, entersJoint := c.EnterJoint()
	switch {
	case c.LeaveJoint():
		cfg, progress, err = changer.LeaveJoint()
	case entersJoint:
		cfg, progress, err = changer.EnterJoint(autoLeave, c.Changes...)
	default:
		cfg, progress, err = changer.Simple(c.Changes...)
	}
	if err != nil {
		return err
	}

	t.Config, t.Progress = cfg, progress
	return nil
}

// removalChanges returns the changes that remove the lost members. Each affects one member, as Raft
// requires outside a joint configuration.
func (f *ForceOptions) removalChanges(conf *raftpb.ConfState) (changes []*raftpb.ConfChangeV2) {
	addChange := func(t raftpb.ConfChangeType, r uint64) {
		changes = append(changes, &raftpb.ConfChangeV2{
			Changes: []*raftpb.ConfChangeSingle{{Type: t.Enum(), NodeId: new(r)}},
		})
	}

	voters, learners := conf.GetVoters(), conf.GetLearners()
	if len(conf.GetVotersOutgoing()) > 0 {
		// An empty change leaves the joint configuration.
		changes = append(changes, &raftpb.ConfChangeV2{})
		learners = append(slices.Clone(learners), conf.GetLearnersNext()...)
	}

	// Promote this replica before the removals, because etcd/raft rejects the removal of the last voter.
	self := uint64(f.State.Replica)
	isVoter := slices.Contains(voters, self)
	if !isVoter && (slices.ContainsFunc(voters, f.isLost) || f.hasLostVoterAtCommit()) {
		addChange(raftpb.ConfChangeAddNode, self) // only this replica has the recovered log
	}

	for _, r := range slices.Concat(voters, learners) {
		if f.isLost(r) {
			addChange(raftpb.ConfChangeRemoveNode, r)
		}
	}
	return changes
}
