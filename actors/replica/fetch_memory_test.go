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

	tests := []struct {
		name          string
		maxBytes      int
		wantMinBytes  int
		wantMaxBlocks int64
	}{
		{name: "some records", maxBytes: 1 << 20, wantMinBytes: 1 << 19, wantMaxBlocks: 2},
		{name: "all records", maxBytes: 16 << 20, wantMinBytes: records * size, wantMaxBlocks: 4},
		{name: "less than one record", maxBytes: size / 2, wantMinBytes: 0, wantMaxBlocks: 0},
	}
	for _, test := range tests {
		counters := &inflight.Counters{}
		memory := bufpool.Arena{InFlight: counters}
		chunks, err := v.Read(0, logreader.Limits{MaxBytes: test.maxBytes, Upto: v.HighWatermark, Blocks: &memory})
		if err != nil {
			t.Fatalf("%s: %v", test.name, err)
		}

		got := 0
		for _, chunk := range chunks {
			got += len(chunk)
		}
		if got < test.wantMinBytes {
			t.Fatalf("%s: got %d bytes, want at least %d", test.name, got, test.wantMinBytes)
		}

		// Each chunk holds one record.
		nextOffset := logreader.ForEachBatch(chunks, func(batch.Batch) {})
		requireEqual(t, test.name+": next offset", nextOffset, int64(len(chunks)))
		if used := counters.Read()["buffers"]; used > test.wantMaxBlocks {
			t.Errorf("%s: %d bytes take %d blocks, want at most %d", test.name, got, used, test.wantMaxBlocks)
		}
		memory.Release()
	}
}
