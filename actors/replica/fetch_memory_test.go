package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/internal/bufpool"
	"github.com/troupe-mq/troupe/actors/monitoring/inflight"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// appendPartialCompaction appends an entry from a compaction that never completes.
func (n *singleNode) appendPartialCompaction(bytes int) {
	n.t.Helper()
	compaction := partition.NewCompactor(partition.CompactionPlan{Upto: 1}, 1<<20)
	if _, err := compaction.CompactBatch(batch.Build([]batch.Record{
		{Key: []byte("k"), Value: make([]byte, bytes)},
	})); err != nil {
		n.t.Fatal(err)
	}
	n.ref.send(&AppendCompacted{
		Entry: compaction.Finish()[0],
		Epoch: n.ref.View().Epoch,
		Done: func(err *protocol.Error) {
			if err != nil {
				n.t.Fatal(err)
			}
		},
	})
}

// A fetch must not retain memory for interleaved compaction entries or for records that exceed the
// response limit.
func TestFetchReleasesUnreturnedData(t *testing.T) {
	store, err := badger.Open(badger.Options{Dir: t.TempDir(), Fatal: func(err error) { t.Fatal(err) }})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	n := newSingleNodeWithStore(t, store, func() storage.Store { return store })
	const records, size, kept = 40, 40_000, 900_000
	for range records {
		n.produce(batch.Record{Value: make([]byte, size)})
		n.appendPartialCompaction(kept)
	}
	v := *n.ref.View()
	v.DropTail()
	for _, c := range []struct{ maxBytes, minBytes, blocks int }{
		{1 << 20, 1 << 19, 2}, {16 << 20, records * size, 4}, {size / 2, 0, 0},
	} {
		l := &inflight.Counters{}
		memory := bufpool.Arena{InFlight: l}
		chunks, err := v.Read(0, logreader.Limits{MaxBytes: c.maxBytes, Upto: v.HighWatermark, Blocks: &memory})
		got := 0
		for _, chunk := range chunks {
			got += len(chunk)
		}
		if err != nil || got < c.minBytes ||
			logreader.ForEachBatch(chunks, func(batch.Batch) {}) != int64(len(chunks)) {
			t.Fatalf("got %d bytes in %d chunks, error %v, with MaxBytes %d", got, len(chunks), err, c.maxBytes)
		}
		if used := l.Read()["buffers"]; used > int64(c.blocks) {
			t.Errorf("%d bytes of records take %d blocks, want %d at most", got, used, c.blocks)
		}
		memory.Release()
	}
}
