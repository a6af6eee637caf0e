package replica

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// countingStore counts calls to Entries.
type countingStore struct {
	storage.Store
	reads int
}

func (c *countingStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	c.reads++
	return c.Store.Entries(r, lo, hi, maxBytes)
}

// Bookmarks avoid searches on sequential reads and do not change the result, even after a trim or
// compaction.
func TestBookmarksSpeedUpSequentialReads(t *testing.T) {
	n := newSingleNode(t)
	for i := range 120 {
		n.produce(batch.Record{Key: fmt.Appendf(nil, "k%d", i%7), Value: []byte(strings.Repeat("x", i%50))},
			batch.Record{Key: fmt.Appendf(nil, "k%d", i%5), Value: fmt.Appendf(nil, "%d", i)})
	}
	stored := func() *View { // bypass the tail cache
		v := *n.ref.View()
		v.DropTail()
		return &v
	}
	check := func(from int64) {
		t.Helper()
		first := n.readView(stored(), from)  // sets bookmarks, and uses them
		second := n.readView(stored(), from) // starts from a bookmark
		v := stored()
		v.SetCaches(nil, nil) // disable bookmarks
		uncached := n.readView(v, from)
		if !slices.EqualFunc(first, second, sameRecord) || !slices.EqualFunc(first, uncached, sameRecord) ||
			len(first) == 0 {
			t.Fatalf("reads from offset %d differ: %d records initially, %d with bookmarks, %d without",
				from, len(first), len(second), len(uncached))
		}
	}
	check(0)
	check(31)
	v, store := stored(), &countingStore{Store: n.store}
	counting := v.Source()
	counting.Store = store
	v.SetSource(counting)
	offset := int64(0)
	for round := range 20 {
		store.reads = 0
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 300, MinOne: true, Upto: v.HighWatermark})
		if err != nil || len(chunks) == 0 {
			t.Fatalf("offset %d: %d chunks, %v", offset, len(chunks), err)
		}
		// Expect one read per entry, plus one to locate the first entry.
		if store.reads < 1 || store.reads > 5 || round > 0 && store.reads > 4 {
			t.Errorf("sequential read at offset %d used %d store reads, want 1 to 4 (5 initially)", offset, store.reads)
		}
		for rest := []byte(chunks[len(chunks)-1]); len(rest) > 0; {
			var b batch.Batch
			b, rest, _ = batch.Next(rest)
			offset = b.NextOffset()
		}
	}
	n.ref.Send(&Trim{Offset: 40, Done: func(int64, *protocol.Error) {}})
	check(40)
	n.compactLog(1000)
	check(40)
}

func sameRecord(a, b batch.Record) bool {
	return a.Offset == b.Offset && string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value)
}
