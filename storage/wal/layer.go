package wal

import (
	"bytes"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// layer is what lies ahead of Badger, as one write: what is newest of each replica in it. It is
// changed by the writer alone, and read under the store's lock; what was read of it stays as it
// was.
type layer struct {
	number  uint64 // of the newest write in it, 0 in an empty one
	changed map[storage.ReplicaID]*change
	node    *storage.Node
	cost    storage.Cost
	bytes   int64 // of the records that hold it
	writes  int   // that are in it
	trims   bool  // a log begins later: Badger, which is to give its space back, must hear of it
}

// change is what a layer has of one replica.
type change struct {
	storage.MergedAppend                       // the entries reach from the first one that is not what lies below
	held                 storage.ReplicaStatus // afterwards
}

func newLayer() *layer { return &layer{changed: make(map[storage.ReplicaID]*change)} }

func (l *layer) empty() bool { return l.number == 0 }

// add takes in a write whose record has so many bytes, with what each of its appends changes.
func (l *layer) add(number uint64, w write, steps []step, bytes int) {
	l.number = number
	l.bytes += int64(bytes)
	l.writes++
	if w.node != nil {
		l.node = w.node
	}
	for i := range w.appends {
		a := &w.appends[i]
		l.cost = l.cost.Plus(a.Cost())
		c := l.changed[a.State.Replica]
		switch {
		case c == nil:
			c = &change{MergedAppend: storage.MergedAppend{Append: *a}}
			l.changed[a.State.Replica] = c
		case !c.Merge(a):
			panic("storage/wal: two appends that the log took do not make one")
		}
		c.held = steps[i].after
		l.trims = l.trims || steps[i].trims
	}
}

// appends returns the layer as one write.
func (l *layer) appends() []storage.Append {
	all := make([]storage.Append, 0, len(l.changed))
	for _, c := range l.changed {
		all = append(all, c.Append)
	}
	return all
}

// from returns the first index from which on the entries are those of the change.
func (c *change) from() uint64 {
	if len(c.Entries) > 0 {
		return c.Entries[0].GetIndex()
	}
	return c.State.Last.Index + 1
}

// copies returns entries [lo, hi) of a change for somebody who may write over them: as many as fit
// into a number of bytes besides what is there already, and one if nothing is.
func copies(entries, of []*raftpb.Entry, lo, hi uint64, left *int64) []*raftpb.Entry {
	for _, e := range of {
		if e.GetIndex() < lo || e.GetIndex() >= hi {
			continue
		}
		if *left -= int64(len(e.Data)); *left < 0 && len(entries) > 0 {
			return entries
		}
		kind := e.GetType()
		entries = append(entries, &raftpb.Entry{Type: &kind, Index: new(e.GetIndex()), Term: new(e.GetTerm()), Data: bytes.Clone(e.Data)})
	}
	return entries
}
