package world

import (
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// maxDamagedEntries is the size of the largest range that DamageCommittedEntries destroys.
const maxDamagedEntries = 8

// DamageCommittedEntries damages committed entries of a random replica on m, which may be running.
// Each entry retains an intact copy on a voter whose node is not unreliable, so the cluster must
// repair it without an operator.
func (w *World) DamageCommittedEntries(m *Machine, unreliable metadata.NodeID) {
	store := m.Disk.Store
	replicas, _ := store.Replicas() // fails after a graceful shutdown
	if len(replicas) == 0 {
		return
	}

	state := replicas[w.RandIntN(len(replicas))]
	start, commit := durablyCommitted(store, state.Replica)
	if commit <= start || w.Checks.lostState[state.Replica] != "" {
		return
	}

	// A restart replays the newest entries, and other replicas may still have conflicting ones.
	choices := commit - start
	if w.OneIn(2) {
		choices = min(choices, 2*maxDamagedEntries)
	}
	last := commit - uint64(w.RandIntN(int(choices)))
	first, losesHeader := last, w.OneIn(2)
	if losesHeader {
		first -= uint64(w.RandIntN(int(min(last-start, maxDamagedEntries))))
	}

	for index := first; index <= last; index++ {
		if !w.hasReliableCopy(state.RaftGroup, index, m.ID, unreliable) {
			return
		}
	}

	if losesHeader {
		store.CorruptRange(state.Replica, first, last)
	} else {
		store.CorruptEntry(state.Replica, first)
	}
	for index := first; index <= last; index++ {
		w.damaged = append(w.damaged, damagedEntry{machine: m, replica: state.Replica, index: index})
	}

	w.RecordEvent(w.Clients, "committed entries damaged")
	w.Tracef(w.Clients, "damaged entries %d-%d of replica %d, Raft group %d on %s, terms lost: %t",
		first, last, state.Replica, state.RaftGroup, m.Name(), losesHeader)
}

// durablyCommitted returns the range (start, commit] of the committed entries that a replica has
// both now and after a power loss.
func durablyCommitted(store *memory.Store, r storage.ReplicaID) (start, commit uint64) {
	live, isLive := store.State(memory.Live, r)
	durable, isDurable := store.State(memory.Durable, r)
	if !isLive || !isDurable || live.Generation != durable.Generation {
		return 0, 0
	}
	return live.Start.Index, min(durable.Commit, durable.Last.Index)
}

// hasReliableCopy reports whether the voters on neither of the excluded nodes exist and have
// committed an entry, and no replica on such a node has it damaged. A move can delete any one of
// these copies before a read has found the damage.
func (w *World) hasReliableCopy(s storage.RaftGroupID, index uint64, excluded, alsoExcluded metadata.NodeID) bool {
	p := w.Checks.LatestImage.RaftGroup(s)
	if p == nil {
		return false
	}

	found := false
	for _, r := range p.Members() { // A canceled move reinstates the leaving replicas.
		store := w.Machines[r.Node].Disk.Store
		entry, isStored := store.EntryInfo(memory.Live, r.ID, index)
		_, commit := durablyCommitted(store, r.ID)
		isVoter := r.Role == metadata.Voter && !r.Pending

		switch {
		case r.Node == excluded || r.Node == alsoExcluded:
		case entry.Damaged, isVoter && (!isStored || index > commit || w.HasLostState(r.ID)):
			return false
		case isVoter:
			found = true
		}
	}
	return found
}

// damagedEntry is an entry into which corruption was injected.
type damagedEntry struct {
	machine *Machine
	replica storage.ReplicaID
	index   uint64
}

// ScrubDamagedEntries makes the nodes read the entries that are still damaged, as their scrubs
// eventually would. It describes one of these entries, or returns "" if none remains.
func (w *World) ScrubDamagedEntries() (description string) {
	for _, d := range w.damaged {
		p, store := d.machine.Process, d.machine.Disk.Store
		entry, ok := store.EntryInfo(memory.Live, d.replica, d.index)
		if !ok || !entry.Damaged || p == nil || p.Node == nil || w.Checks.lostState[d.replica] != "" {
			continue
		}

		description = fmt.Sprintf("entry %d of replica %d on %s is damaged", d.index, d.replica, d.machine.Name())
		w.RunInProcess(p, func() { _, _ = p.Node.Store().Entries(d.replica, d.index, d.index+1, 0) })
	}
	return description
}

// LimitRebuilds undoes the damage that would force the rebuild of a replica outside the unreliable
// node: the replica does not run, and another reliable voter has deleted the entry. Such a replica
// does not vote until it is rebuilt (ADR 39). It thus counts as a loss of state, which a Raft group
// of three tolerates on only one node.
func (w *World) LimitRebuilds(unreliable metadata.NodeID) {
	for _, d := range w.damaged {
		process, store := d.machine.Process, d.machine.Disk.Store
		entry, _ := store.EntryInfo(memory.Live, d.replica, d.index)
		if !entry.Damaged || d.machine.ID == unreliable || process == nil {
			continue
		}

		state, _ := store.State(memory.Live, d.replica)
		isRunning := process.Node != nil && process.Node.Replica(state.RaftGroup) != nil
		if isRunning || !w.isDeletedOnReliableVoter(state.RaftGroup, d.index, unreliable) {
			continue
		}

		original := &raftpb.Entry{
			Index: &d.index, Term: &entry.Term, Type: raftpb.EntryType(entry.Type).Enum(), Data: entry.Data,
		}
		_, _ = store.Repair(d.replica, []*raftpb.Entry{original}) // The next call repeats a failed write.
		w.RecordEvent(w.Clients, "damaged entry restored")
	}
}

func (w *World) isDeletedOnReliableVoter(s storage.RaftGroupID, index uint64, unreliable metadata.NodeID) bool {
	p := w.Checks.LatestImage.RaftGroup(s)
	return p != nil && slices.ContainsFunc(p.CurrentVoters(), func(r metadata.Replica) bool {
		state, ok := w.Machines[r.Node].Disk.Store.State(memory.Live, r.ID)
		return ok && r.Node != unreliable && state.Start.Index >= index
	})
}

// Repair implements storage.Store. It verifies that the replica then has the committed entries.
func (s countingStore) Repair(r storage.ReplicaID, copies []*raftpb.Entry) (int, error) {
	repaired, err := s.Store.Repair(r, copies)
	if repaired == 0 {
		return 0, err
	}

	w := s.process.world
	w.Repairs++
	w.RecordEvent(s.process, "entries repaired")
	state, _ := s.State(memory.Live, r)
	for _, e := range copies {
		entry, ok := s.EntryInfo(memory.Live, r, e.GetIndex())
		known := *w.Checks.RaftGroup(state.RaftGroup).digestAt(e.GetIndex())
		if ok && known != (entryDigest{}) && known != digestOf(entry) {
			w.ReportViolation(IdenticalReplicas, "entry %d of replica %d was repaired with term %d, but term %d is committed",
				e.GetIndex(), r, entry.Term, known.term)
		}
	}
	return repaired, err
}
