package logreader

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// peekingStore supports peeks, and counts the bytes that it returns.
type peekingStore struct {
	storage.Store
	bytes  int
	garble func(header []byte) // if set, changes the result of each peek
}

func (s *peekingStore) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) ([]*raftpb.Entry, error) {
	stored, err := s.Entries(r, lo, hi, maxBytes)

	var entries []*raftpb.Entry
	for _, e := range stored {
		if o.PeekBytes > 0 {
			e = &raftpb.Entry{Index: e.Index, Data: bytes.Clone(e.Data[:o.PeekBytes])}
			if s.garble != nil {
				s.garble(e.Data)
			}
		}
		s.bytes += len(e.Data)
		entries = append(entries, e)
	}
	return entries, err
}

const timedEntries, timedEntryBytes = 200, 16 << 10

// newTimedLog returns a log in which entry n+1 holds the offsets 2n and 2n+1. A record's timestamp
// equals its offset.
func newTimedLog(t *testing.T) (*Log, *peekingStore) {
	a := storage.Append{State: storage.State{RaftGroup: 1, Replica: 1, Last: storage.Position{Index: timedEntries}}}
	value := make([]byte, timedEntryBytes/2)
	for n := range int64(timedEntries) {
		b := batch.Build([]batch.Record{{Timestamp: 2 * n, Value: value}, {Timestamp: 2*n + 1, Value: value}})
		b.SetBaseOffset(2 * n)
		e := &raftpb.Entry{Index: new(uint64(n + 1)), Data: append(make([]byte, partition.HeaderBytes), b...)}
		copy(e.Data, []byte{partition.KindRecords, 1})
		binary.BigEndian.PutUint64(e.Data[8:], uint64(2*n))
		binary.BigEndian.PutUint64(e.Data[16:], uint64(2*n+1))
		a.Entries = append(a.Entries, e)
	}

	store := &peekingStore{Store: memory.New()}
	if err := store.Write([]storage.Append{a}); err != nil {
		t.Fatal(err)
	}
	src := Source{Store: store, Replica: 1, First: 1, Applied: timedEntries, LastRecordsIndex: timedEntries}
	return &Log{HighWatermark: 2 * timedEntries, src: src, shared: &Shared{}}, store
}

func checkOffsetForTime(t *testing.T, l *Log, ms int64) {
	t.Helper()
	at, found, err := l.OffsetForTime(ms, nil)
	if err != nil || found != (ms < l.HighWatermark) || (found && at.Offset != ms) {
		t.Fatalf("time %d: got offset %d, found %t, error %v", ms, at.Offset, found, err)
	}
}

func TestOffsetForTimeReadsFewEntries(t *testing.T) {
	l, store := newTimedLog(t)
	for ms := range l.HighWatermark + 1 {
		store.bytes = 0
		checkOffsetForTime(t, l, ms)
		if store.bytes > 64_000 {
			t.Fatalf("time %d: read %d bytes, want at most 64 KB", ms, store.bytes)
		}
	}
}

func TestSearchVerifiesPeekedHeaders(t *testing.T) {
	l, store := newTimedLog(t)
	random := rand.New(rand.NewPCG(1, 2))
	store.garble = func(header []byte) { header[random.IntN(len(header))] ^= 1 << random.IntN(8) }

	for offset := range l.HighWatermark {
		checkOffsetForTime(t, l, offset)
		if index, err := l.findEntry(offset); err != nil || index != uint64(offset/2+1) {
			t.Fatalf("offset %d: got entry %d and error %v, want entry %d", offset, index, err, offset/2+1)
		}
	}
}

func TestReadWithWantBytesReturnsWholeEntries(t *testing.T) {
	l, store := newTimedLog(t)
	limits := Limits{MaxBytes: 50 << 20, WantBytes: timedEntryBytes * 5 / 2, MinOne: true, Upto: l.HighWatermark}
	if chunks, err := l.Read(0, limits); err != nil || len(chunks) != 2 || store.bytes > limits.WantBytes {
		t.Errorf("got %d entries and error %v after reading %d bytes, want 2 entries", len(chunks), err, store.bytes)
	}
}

func TestReadResumesWithinLastBatchWithoutSearch(t *testing.T) {
	l, store := newTimedLog(t)
	for offset := range l.HighWatermark {
		store.bytes = 0
		chunks, err := l.Read(offset, Limits{MaxBytes: 1, MinOne: true, Upto: l.HighWatermark})
		if err != nil || batch.Batch(chunks[0]).BaseOffset() != offset/2*2 || store.bytes > timedEntryBytes*3/2 {
			t.Fatalf("offset %d: read %d bytes with error %v, want only its entry", offset, store.bytes, err)
		}
	}
}
