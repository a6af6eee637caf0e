package wal

import (
	"bytes"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// writeBuffer holds unflushed writes, merged per replica. Only the writer modifies it, and readers
// hold Store.mu. Slices obtained under the lock remain valid afterwards.
type writeBuffer struct {
	number  uint64 // last sequence number; 0 if empty
	changed map[storage.ReplicaID]*replicaChange
	node    *storage.Node
	cost    storage.Cost
	bytes   int64 // total size of the WAL records
	writes  int   // number of WAL records
	trims   bool  // contains a trim, which must be flushed to free space
}

// replicaChange holds one replica's merged appends in a write buffer.
type replicaChange struct {
	storage.MergedAppend                       // its entries override older data
	status               storage.ReplicaStatus // after the appends
}

func newWriteBuffer() *writeBuffer {
	return &writeBuffer{changed: make(map[storage.ReplicaID]*replicaChange)}
}

func (b *writeBuffer) isEmpty() bool { return b.number == 0 }

// add merges w, whose WAL record has the given sequence number and size, into the buffer.
func (b *writeBuffer) add(number uint64, w writeBatch, effects []appendEffect, bytes int) {
	b.number = number
	b.bytes += int64(bytes)
	b.writes++
	if w.node != nil {
		b.node = w.node
	}
	for i := range w.appends {
		a := &w.appends[i]
		b.cost = b.cost.Plus(a.Cost())
		c := b.changed[a.State.Replica]
		switch {
		case c == nil:
			c = &replicaChange{MergedAppend: storage.MergedAppend{Append: *a}}
			b.changed[a.State.Replica] = c
		case !c.Merge(a):
			panic("storage/wal: cannot merge two WAL-eligible appends")
		}
		c.status = effects[i].after
		b.trims = b.trims || effects[i].trims
	}
}

// appends returns one merged append per replica.
func (b *writeBuffer) appends() []storage.Append {
	all := make([]storage.Append, 0, len(b.changed))
	for _, c := range b.changed {
		all = append(all, c.Append)
	}
	return all
}

// firstIndex returns the index from which c overrides older data.
func (c *replicaChange) firstIndex() uint64 {
	if len(c.Entries) > 0 {
		return c.Entries[0].GetIndex()
	}
	return c.State.Last.Index + 1
}

// appendEntryCopies appends deep copies of the entries of src in [lo, hi) until the byte budget is
// exhausted. If entries is empty, the first entry is copied regardless of its size.
func appendEntryCopies(entries, src []*raftpb.Entry, lo, hi uint64, budget *int64) []*raftpb.Entry {
	for _, e := range src {
		if e.GetIndex() < lo || e.GetIndex() >= hi {
			continue
		}
		if *budget -= int64(len(e.Data)); *budget < 0 && len(entries) > 0 {
			return entries
		}
		kind := e.GetType()
		entries = append(entries, &raftpb.Entry{
			Type:  &kind,
			Index: new(e.GetIndex()),
			Term:  new(e.GetTerm()),
			Data:  bytes.Clone(e.Data),
		})
	}
	return entries
}
