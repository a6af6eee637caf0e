package world

import (
	"fmt"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Damage spoils an entry of one or two partitions on a machine that is down: near its end, where it
// is looked at when the store is opened, or anywhere.
func (w *World) Damage(m *Machine, vanish, near bool) {
	store := m.Disk.Store
	replicas, err := store.Replicas()
	if err != nil {
		panic(err)
	}
	for range 1 + w.Pick(2) {
		if len(replicas) == 0 {
			return
		}
		s := replicas[w.Pick(len(replicas))]
		if s.RaftGroup == metadata.MetaRaftGroup || s.Last.Index <= s.Start.Index || w.Checks.forgotten[s.Replica] != "" {
			continue
		}
		held := s.Last.Index - s.Start.Index
		index := s.Start.Index + 1 + uint64(w.Pick(int(held)))
		if near {
			index = s.Last.Index - uint64(w.Pick(min(storage.TailEntries, int(held))))
		}
		m.Excused = true
		w.Checks.damaged[place{s.Replica, index}] = true
		if vanish {
			store.LoseEntry(s.Replica, index)
		} else {
			store.CorruptEntry(s.Replica, index)
		}
		w.Event(w.Clients, "damage")
		w.Note(w.Clients, "entry %d of replica %d of shard %d (of %d to %d) on %s is damaged, gone: %t", index, s.Replica, s.RaftGroup, s.Start.Index+1, s.Last.Index, m.Name(), vanish)
		if vanish || s.Last.Index-index < storage.TailEntries {
			w.Checks.forgotten[s.Replica] = fmt.Sprintf("entry %d was lost", index)
		}
	}
	store.Crash() // it is opened, and checked, with the damage
}

// Forget has a machine that is down forget all replicas of partitions, and that it ever had them.
func (w *World) Forget(m *Machine) (forgotten int) {
	replicas, err := m.Disk.Store.Replicas()
	if err != nil {
		panic(err)
	}
	for _, s := range replicas {
		if s.RaftGroup == metadata.MetaRaftGroup {
			continue
		}
		m.Disk.Store.LoseReplica(s.Replica)
		w.Checks.forgotten[s.Replica] = "its disk knows nothing of it any more"
		forgotten++
	}
	m.Excused = true
	return forgotten
}

// OutOfService reports whether something of a replica was damaged. It may have been found or not;
// nobody counts on it.
func (w *World) OutOfService(r storage.ReplicaID) bool {
	if w.Checks.forgotten[r] != "" {
		return true
	}
	for at := range w.Checks.damaged {
		if at.replica == r {
			return true
		}
	}
	return false
}

// tear leaves half of a write on a machine's disk.
func (w *World) tear(m *Machine) {
	store := m.Disk.Store
	if store.Pending() == 0 {
		return
	}
	for _, r := range store.CrashWithTornWrite(w.Pick(store.Pending())) {
		m.Excused = true
		w.Checks.forgotten[r] = "its last write was torn"
		w.Event(w.Clients, "torn")
		w.Note(w.Clients, "the last write of replica %d on %s is torn", r, m.Name())
	}
}

// Loses notes which replicas forgot something when a disk changed.
func (w *World) Loses(m *Machine, before memory.Backup, why string) {
	for _, s := range before.States() {
		now, ok := m.Disk.Store.State(memory.Durable, s.Replica)
		if !ok || now.Term != s.Term || now.Vote != s.Vote || now.Last != s.Last {
			w.Checks.forgotten[s.Replica] = why
		}
	}
}

// Rewind begins the past anew: every disk is a copy of some time ago, and an operator wants them to
// be used as they are. What nodes do from now on is held against one another, and no longer against
// what was there before.
func (w *World) Rewind() {
	cluster := w.Checks.Cluster
	w.Rewound, w.Checks = true, newChecks()
	w.Checks.Cluster = cluster
	for _, id := range w.Order {
		w.Checks.RaftGroup(metadata.MetaRaftGroup).lives(metadata.MetaReplica(id), id)
	}
}
