package logreader

import (
	"encoding/binary"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// newStoredLog returns a log in which entry 2n+1 holds offset n, and the other entries are empty.
func newStoredLog(t *testing.T, last uint64) (*Log, *memory.Store) {
	a := storage.Append{State: storage.State{RaftGroup: 1, Replica: 1, Last: storage.Position{Index: last}}}
	for index := uint64(1); index <= last; index++ {
		e := &raftpb.Entry{Index: new(index)}
		if index%2 == 1 {
			b := batch.Build(make([]batch.Record, 1))
			b.SetBaseOffset(int64(index / 2))
			e.Data = append(make([]byte, partition.HeaderBytes), b...)
			copy(e.Data, []byte{partition.KindRecords, 1})
			binary.BigEndian.PutUint64(e.Data[8:], index/2)
		}
		a.Entries = append(a.Entries, e)
	}

	store := memory.New()
	if err := store.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	src := Source{Store: store, Replica: 1, First: 1, Applied: last, LastRecordsIndex: last}
	return &Log{HighWatermark: int64(last/2 + 1), src: src, shared: &Shared{}}, store
}

func TestReadFailsOnlyInCorruptRange(t *testing.T) {
	const last = 21
	for from := uint64(1); from <= last; from++ {
		l, store := newStoredLog(t, last)
		for to := from; to <= last; to++ {
			store.CorruptEntry(1, to)

			for offset := range l.HighWatermark {
				chunks, err := l.Read(offset, Limits{MaxBytes: 1 << 20, Upto: l.HighWatermark})
				next := offset
				ForEachBatch(chunks, func(b batch.Batch) {
					if b.BaseOffset() != next {
						t.Fatalf("entries %d to %d are corrupt: the read skipped offset %d", from, to, next)
					}
					next++
				})

				index := uint64(2*offset + 1)
				corrupt := from <= index && index <= to
				if failed := err != nil; failed != corrupt {
					t.Fatalf("entries %d to %d are corrupt: offset %d: got error %v, want an error: %t",
						from, to, offset, err, corrupt)
				}
				if empty := next == offset; empty != corrupt {
					t.Fatalf("entries %d to %d are corrupt: got offsets [%d, %d), want none: %t",
						from, to, offset, next, corrupt)
				}
			}
		}
	}
}
