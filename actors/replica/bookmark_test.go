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

		if len(first) == 0 {
			t.Fatalf("read from offset %d: got no records, want at least one", from)
		}
		if !slices.EqualFunc(first, second, sameRecord) {
			t.Fatalf("read from offset %d with bookmarks: got %v, want %v", from, second, first)
		}
		if !slices.EqualFunc(first, uncached, sameRecord) {
			t.Fatalf("read from offset %d without bookmarks: got %v, want %v", from, uncached, first)
		}
	}

	check(0)
	check(31)

	// Count the store reads of a sequential consumer.
	v := stored()
	store := &countingStore{Store: n.store}
	counting := v.Source()
	counting.Store = store
	v.SetSource(counting)
	offset := int64(0)
	for round := range 20 {
		store.reads = 0
		chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 300, MinOne: true, Upto: v.HighWatermark})
		if err != nil {
			t.Fatalf("read at offset %d: %v", offset, err)
		}
		if len(chunks) == 0 {
			t.Fatalf("read at offset %d: got no chunks, want at least one", offset)
		}

		// Expect one read per entry, plus one to locate the first entry.
		maxReads := 4
		if round == 0 {
			maxReads = 5
		}
		if store.reads < 1 || store.reads > maxReads {
			t.Errorf("sequential read at offset %d: got %d store reads, want 1 to %d", offset, store.reads, maxReads)
		}

		for rest := []byte(chunks[len(chunks)-1]); len(rest) > 0; {
			var b batch.Batch
			b, rest, _ = batch.Next(rest)
			offset = b.NextOffset()
		}
	}

	// Trimming and compaction move the records that the bookmarks refer to.
	n.ref.Send(&Trim{Offset: 40, Done: func(int64, *protocol.Error) {}})
	check(40)
	n.compactLog(1000)
	check(40)
}

func sameRecord(a, b batch.Record) bool {
	return a.Offset == b.Offset && string(a.Key) == string(b.Key) && string(a.Value) == string(b.Value)
}
