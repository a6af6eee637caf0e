package storage

import "go.etcd.io/raft/v3/raftpb"

// Pile is one append made of several of the same replica, as if they were written one after the
// other. It begins with the first of them as its Append.
type Pile struct {
	Append
	own bool // Entries is this pile's memory, not that of whoever asked for the first append
}

// Join puts an append behind the pile; false if the two do not make one: after a removal the store
// has to say what it thinks of the next append, and what concerns two generations is for the store
// to put together. Whoever read Entries before may go on to read them.
func (p *Pile) Join(a *Append) bool {
	switch {
	case p.Remove || p.Distrust || a.Distrust || !a.Remove && p.State.Generation != a.State.Generation || p.State.Next != a.State.Next || len(a.NextEntries) > 0:
		return false
	case a.Remove:
		*p = Pile{Append: *a}
		return true
	}
	entries := p.standing(a)
	if len(a.Entries) > 0 {
		if !p.own {
			entries = append(make([]*raftpb.Entry, 0, 2*(len(entries)+len(a.Entries))), entries...)
			p.own = true
		}
		entries = append(entries, a.Entries...)
	}
	p.State, p.Entries, p.Cold = a.State, entries, a.Cold
	if a.Checkpoint != nil {
		p.Checkpoint = a.Checkpoint
	}
	return true
}

// standing returns those of the pile's entries that still count after the append.
func (p *Pile) standing(a *Append) []*raftpb.Entry {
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
		return p.Entries[lo:hi:hi] // what is appended must not lie where a reader still looks
	}
	return p.Entries[lo:hi]
}
