package replica

import (
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// BenchmarkProduce measures staging, Raft, apply and view publication on a single replica that
// discards writes.
func BenchmarkProduce(b *testing.B) {
	for _, records := range []int{1, 16, 128} {
		b.Run(fmt.Sprintf("%dKiB", records), func(b *testing.B) {
			n := newSingleNode(b)
			n.discardWrites = true
			request := benchBatch(records)
			b.SetBytes(int64(len(request)))

			for b.Loop() {
				n.ref.Append(&AppendRequest{Batches: request, Epoch: -1, Done: func(a AppendResult) {
					if a.Err != nil {
						b.Fatal(a.Err)
					}
				}})
			}
		})
	}
}

// BenchmarkFetch measures 1 MiB reads from the tail cache and from storage.
func BenchmarkFetch(b *testing.B) {
	n := newSingleNode(b)
	for range 4 * logreader.TailBytes / (128 << 10) {
		n.ref.Append(&AppendRequest{Batches: benchBatch(128), Epoch: -1, Done: func(a AppendResult) {
			if a.Err != nil {
				b.Fatal(a.Err)
			}
		}})
	}
	v := n.ref.View()

	for name, offset := range map[string]int64{"tail": v.HighWatermark - 1024, "store": 0} {
		b.Run(name, func(b *testing.B) {
			b.SetBytes(1 << 20)
			for b.Loop() {
				chunks, err := v.Read(offset, logreader.Limits{MaxBytes: 1 << 20, MinOne: true, Upto: v.HighWatermark})
				if err != nil {
					b.Fatalf("read at offset %d: %v", offset, err)
				}
				if len(chunks) == 0 {
					b.Fatalf("read at offset %d: got no chunks, want at least one", offset)
				}
			}
		})
	}
}

// benchBatch returns a batch with the given number of 1 KiB records.
func benchBatch(records int) batch.Batch {
	all := make([]batch.Record, records)
	for i := range all {
		all[i].Value = make([]byte, 1<<10)
	}
	return batch.Build(all)
}
