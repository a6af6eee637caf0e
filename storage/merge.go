package storage

import "go.etcd.io/raft/v3/raftpb"

// MergedAppend combines consecutive appends to one replica into a single equivalent append.
// Initialize Append with the first of them.
type MergedAppend struct {
	Append
	ownsEntries bool // false while Entries aliases the first append's slice
}

// Merge adds a to m and reports whether that was possible. Appends that follow a removal, involve
// quarantine or span generations must be passed to the store separately. Previously obtained
// Entries slices remain valid.
func (m *MergedAppend) Merge(a *Append) bool {
	involvesQuarantine := m.Quarantine || a.Quarantine
	changesGeneration := !a.Remove && m.State.Generation != a.State.Generation
	changesNext := m.State.Next != a.State.Next || len(a.NextEntries) > 0
	switch {
	case m.Remove || involvesQuarantine || changesGeneration || changesNext:
		return false
	case a.Remove:
		*m = MergedAppend{Append: *a}
		return true
	}

	entries := m.survivingEntries(a)
	if len(a.Entries) > 0 {
		if !m.ownsEntries {
			entries = append(make([]*raftpb.Entry, 0, 2*(len(entries)+len(a.Entries))), entries...)
			m.ownsEntries = true
		}
		entries = append(entries, a.Entries...)
	}

	m.State = a.State
	m.Entries = entries
	m.Cold = a.Cold
	if a.Checkpoint != nil {
		m.Checkpoint = a.Checkpoint
	}
	return true
}

// survivingEntries returns the entries of m that a neither trims nor truncates.
func (m *MergedAppend) survivingEntries(a *Append) []*raftpb.Entry {
	end := a.State.Last.Index + 1
	if len(a.Entries) > 0 {
		end = a.Entries[0].GetIndex()
	}

	lo, hi := 0, len(m.Entries)
	for hi > lo && m.Entries[hi-1].GetIndex() >= end {
		hi--
	}
	for lo < hi && m.Entries[lo].GetIndex() <= a.State.Start.Index {
		lo++
	}

	if hi < len(m.Entries) {
		return m.Entries[lo:hi:hi] // cap the slice so that appends cannot overwrite a reader's entries
	}
	return m.Entries[lo:hi]
}
