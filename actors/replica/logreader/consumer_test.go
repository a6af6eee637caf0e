package logreader

import (
	"fmt"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/partition"
)

// gappedBatches has records at offsets 0 and 6, and ends at 9.
func gappedBatches() []batch.Batch {
	first, second := batch.Build(make([]batch.Record, 1)), batch.Build(make([]batch.Record, 1))
	second.SetBaseOffset(6)
	return []batch.Batch{
		first, batch.Empty(1, 3, 0), batch.Empty(3, 6, 0), second, batch.Empty(7, 8, 0), batch.Empty(8, 9, 0),
	}
}

func TestConsumersReceiveEmptyBatchOnlyAtLogEnd(t *testing.T) {
	local := &Log{HighWatermark: 9, LastStable: 9, src: Source{Replica: 1}}
	entry := slices.Concat(append([]batch.Batch{make([]byte, partition.HeaderBytes)}, gappedBatches()...)...)
	local.tail.chunks = []chunk{{next: 9, data: entry}}

	remote, bucket := newRemoteLog(t, 1, 2, 3, 4, 5, 6)
	remote.HighWatermark, remote.LastStable, remote.src.Remote = 9, 9, partition.RemoteState{LocalStart: 9}
	for _, b := range gappedBatches() {
		w := remotelog.NewBuilder(b.BaseOffset(), nil)
		w.Add(b)
		object, ref := w.Finish(0, nil)
		ref.Key = fmt.Sprint("gapped", ref.Start)
		bucket.Put(t.Context(), ref.Key, object)
		remote.src.Remote.Manifest = append(remote.src.Remote.Manifest, ref)
	}

	// Load the cache, so that the reads below are not pending.
	for offset := range int64(9) {
		remote.ReadBlocking(offset, Limits{MaxBytes: 1, MinOne: true, Upto: 9})
	}

	for _, c := range []struct {
		name     string
		log      *Log
		offset   int64
		maxBytes int
		want     string // offset ranges and record counts
	}{
		{name: "local, whole log", log: local, offset: 0, maxBytes: 1000, want: "[0,1):1 [6,7):1 "},
		{name: "local, inner gap", log: local, offset: 1, maxBytes: 1, want: "[6,7):1 "},
		{name: "local, final gap", log: local, offset: 7, maxBytes: 1, want: "[7,9):0 "},
		{name: "remote, inner gap", log: remote, offset: 1, maxBytes: 1, want: "[6,7):1 "},
		{name: "remote, final gap", log: remote, offset: 7, maxBytes: 1000, want: "[7,9):0 "},
	} {
		for _, committed := range []bool{false, true} {
			limits := Limits{MaxBytes: c.maxBytes, MinOne: true, Upto: 9}
			chunks, _, err := c.log.ReadForConsumer(c.offset, limits, committed)
			if err != nil {
				t.Errorf("%s, read committed %t: %v", c.name, committed, err)
			}

			got := ""
			ForEachBatch(chunks, func(b batch.Batch) {
				got += fmt.Sprintf("[%d,%d):%d ", b.BaseOffset(), b.NextOffset(), b.Count())
			})
			if got != c.want {
				t.Errorf("%s, read committed %t: got batches %q, want %q", c.name, committed, got, c.want)
			}
		}
	}
}
