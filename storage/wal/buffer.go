package wal

import (
	"bytes"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// writeBuffer holds unflushed writes, merged per replica. Only the writer modifies it, and readers
// hold Store.mu. Slices obtained under the lock remain valid afterwards.
type writeBuffer struct {
	number  uint64 // last sequence number; 0 if empty
	changed map[storage.ReplicaID]*replicaChange
	node    *storage.Node
	created time.Time
	cost    storage.Cost // excluding reservedCost
	bytes   int64        // total size of the WAL records and their decoded entries
	writes  int          // number of WAL records
	trims   bool         // contains a trim, which must be flushed to free space

	entryBytes int64 // entry data in the WAL records
}

// replicaChange holds one replica's merged appends in a write buffer.
type replicaChange struct {
	storage.MergedAppend                       // its entries override older data
	status               storage.ReplicaStatus // after the appends
}

func newWriteBuffer() *writeBuffer {
	return &writeBuffer{created: time.Now(), changed: make(map[storage.ReplicaID]*replicaChange)}
}

func (b *writeBuffer) isEmpty() bool { return b.number == 0 }

// addedCost returns the increase in the buffer's transaction cost from merging a.
func (b *writeBuffer) addedCost(a *storage.Append) (cost storage.Cost) {
	c := b.changed[a.State.Replica]
	if c == nil {
		cost = replicaCost
	}
	if a.Checkpoint != nil && (c == nil || c.Checkpoint == nil) {
		cost = cost.Plus(checkpointCost)
	}
	return cost
}

// canAdd reports whether the buffer fits in one transaction after w is added.
func (b *writeBuffer) canAdd(w *writeBatch) bool {
	cost := b.cost.Plus(reservedCost)
	for i := range w.appends {
		cost = cost.Plus(b.addedCost(&w.appends[i]))
	}
	return cost.Fits()
}

// add merges w, whose WAL record has the given sequence number and size, into the buffer.
func (b *writeBuffer) add(number uint64, w writeBatch, effects []appendEffect, bytes int) {
	b.number = number
	b.bytes += int64(bytes + w.entryCount()*entryMemoryBytes)
	b.writes++
	if w.node != nil {
		b.node = w.node
	}
	for i := range w.appends {
		a := &w.appends[i]
		b.cost = b.cost.Plus(b.addedCost(a))
		b.entryBytes += a.DataBytes()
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

// transaction returns the contents of the buffer, with one merged append per replica.
func (b *writeBuffer) transaction() badger.Transaction {
	all := make([]storage.Append, 0, len(b.changed))
	for _, c := range b.changed {
		all = append(all, c.Append)
	}
	return badger.Transaction{Version: b.number, Appends: all, Buffered: len(all), Node: b.node}
}

// firstIndex returns the index from which c overrides older data.
func (c *replicaChange) firstIndex() uint64 {
	if len(c.Entries) > 0 {
		return c.Entries[0].GetIndex()
	}
	return c.State.Last.Index + 1
}

// appendEntryCopies appends deep copies of the entries [lo, hi), which src must contain, until the
// byte budget is exhausted. If entries is empty, the first entry is copied regardless of its size.
func appendEntryCopies(entries, src []*raftpb.Entry, lo, hi uint64, budget *int64) []*raftpb.Entry {
	if lo >= hi {
		return entries
	}
	first := src[0].GetIndex()
	for _, e := range src[lo-first : hi-first] {
		*budget -= int64(len(e.Data))
		if *budget < 0 && len(entries) > 0 {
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
