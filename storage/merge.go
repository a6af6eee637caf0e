package storage

import "go.etcd.io/raft/v3/raftpb"

// MergedAppend combines consecutive appends to one replica into a single equivalent append.
// Initialize Append with the first of them.
type MergedAppend struct {
	Append
	ownsEntries bool // false while Entries aliases the first append's slice
}

// Merge adds a to p and reports whether that was possible. Appends that follow a removal, involve
// quarantine or span generations must be passed to the store separately. Previously obtained
// Entries slices remain valid.
func (p *MergedAppend) Merge(a *Append) bool {
	switch {
	case p.Remove || p.Quarantine || a.Quarantine || !a.Remove && p.State.Generation != a.State.Generation ||
		p.State.Next != a.State.Next || len(a.NextEntries) > 0:
		return false
	case a.Remove:
		*p = MergedAppend{Append: *a}
		return true
	}
	entries := p.survivingEntries(a)
	if len(a.Entries) > 0 {
		if !p.ownsEntries {
			entries = append(make([]*raftpb.Entry, 0, 2*(len(entries)+len(a.Entries))), entries...)
			p.ownsEntries = true
		}
		entries = append(entries, a.Entries...)
	}
	p.State, p.Entries, p.Cold = a.State, entries, a.Cold
	if a.Checkpoint != nil {
		p.Checkpoint = a.Checkpoint
	}
	return true
}

// survivingEntries returns the entries of p that a neither trims nor truncates.
func (p *MergedAppend) survivingEntries(a *Append) []*raftpb.Entry {
	end := a.State.Last.Index + 1
	if len(a.Entries) > 0 {
		end = a.Entries[0].GetIndex()
	}
	lo, hi := 0, len(p.Entries)
	for hi > lo && p.Entries[hi-1].GetIndex() >= end {
		hi--
	}
	for lo < hi && p.Entries[lo].GetIndex() <= a.State.Start.Index {
		lo++
	}
	if hi < len(p.Entries) {
		return p.Entries[lo:hi:hi] // cap the slice so that appends cannot overwrite a reader's entries
	}
	return p.Entries[lo:hi]
}
