package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// longLog returns a replica with 20 MiB of records on disk, with times from 1000 on, each later
// than the one before; change is made to each batch.
func longLog(t *testing.T, change func(n int, b batch.Batch)) *singleNode {
	store, err := badger.Open(badger.Options{Dir: t.TempDir(), Fatal: func(err error) { t.Fatal(err) }})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { store.Close() })
	n := newSingleNodeWithStore(t, store, func() storage.Store { return store })
	for i := range 40 {
		b := batch.Build([]batch.Record{{Timestamp: int64(1000 + i), Value: make([]byte, 512<<10)}})
		change(i, b)
		n.appendUnvalidated(b)
	}
	return n
}

// The marker that ends a transaction has the time of the leader, which no record has: who asks for
// the latest record does not have the whole log read for it.
func TestTheLatestRecordBeforeAMarkerIsFoundAtOnce(t *testing.T) {
	n := longLog(t, func(i int, b batch.Batch) {
		b.SetProducer(7, 0, int32(i))
		b.SetTransaction(true, false)
		b.SetCRC()
	})
	n.ref.send(&EndTransaction{Marker: batch.Marker{ProducerID: 7, Commit: true}, Epoch: n.ref.View().Epoch, Done: func(err *protocol.Error) {
		if err != nil {
			t.Fatal(err)
		}
	}})
	v := *n.ref.View()
	v.DropTail()
	if v.LastStable != 41 {
		t.Fatalf("the transaction is open at %d", v.LastStable)
	}
	var at logreader.TimestampOffset
	if got := allocatedBytes(func() { at, _, _ = v.MaxTimestamp(nil) }); got > 4<<20 || at.Offset != 39 {
		t.Errorf("found %+v with %d KiB", at, got>>10)
	}
}

// Where the latest record is gone the whole log is read, though not once nobody waits for it.
func TestASearchEndsWithItsClient(t *testing.T) {
	n := longLog(t, func(i int, b batch.Batch) {
		if i == 0 {
			b.SetMaxTimestamp(9000)
			b.SetCRC()
		}
	})
	n.ref.Send(&Trim{Offset: 1, Done: func(int64, *protocol.Error) {}})
	v := *n.ref.View()
	v.DropTail()
	gone := make(chan struct{})
	if at, found, err := v.MaxTimestamp(gone); err != nil || !found || at.Offset != 39 {
		t.Errorf("the latest that is left: %+v, %v, %v", at, found, err)
	}
	close(gone)
	for name, search := range map[string]func() (logreader.TimestampOffset, bool, error){
		"latest": func() (logreader.TimestampOffset, bool, error) { return v.MaxTimestamp(gone) },
		"since":  func() (logreader.TimestampOffset, bool, error) { return v.OffsetForTime(9000, gone) },
	} {
		if got := allocatedBytes(func() { search() }); got > 8<<20 {
			t.Errorf("%s: a search that nobody waits for took %d KiB", name, got>>10)
		}
	}
}
