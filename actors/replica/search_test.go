package replica

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// newLargeLog returns a replica with 20 MiB on disk and timestamps increasing from 1000. It applies
// change to each batch.
func newLargeLog(t *testing.T, change func(n int, b batch.Batch)) *singleNode {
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

// A transaction marker carries the leader's time, which matches no record. This must not trigger a
// full scan.
func TestMaxTimestampAvoidsScanAfterMarker(t *testing.T) {
	n := newLargeLog(t, func(i int, b batch.Batch) {
		b.SetProducer(7, 0, int32(i))
		b.SetTransaction(true, false)
		b.SetCRC()
	})

	n.ref.send(&EndTransaction{
		Marker: batch.Marker{ProducerID: 7, Commit: true},
		Epoch:  n.ref.View().Epoch,
		Done: func(err *protocol.Error) {
			if err != nil {
				t.Fatal(err)
			}
		},
	})

	v := *n.ref.View()
	v.DropTail()
	requireEqual(t, "last stable offset after the commit", v.LastStable, 41)

	var at logreader.TimestampOffset
	allocated := allocatedBytes(func() { at, _, _ = v.MaxTimestamp(nil) })

	checkEqual(t, "offset of the maximum timestamp", at.Offset, 39)
	if allocated > 4<<20 {
		t.Errorf("the lookup allocated %d KiB, want at most 4 MiB", allocated>>10)
	}
}

// Trimming the record with the maximum timestamp forces a full scan, which must stop on
// cancellation.
func TestTimestampSearchCancellation(t *testing.T) {
	n := newLargeLog(t, func(i int, b batch.Batch) {
		if i == 0 {
			b.SetMaxTimestamp(9000)
			b.SetCRC()
		}
	})
	n.ref.Send(&Trim{Offset: 1, Done: func(int64, *protocol.Error) {}})
	v := *n.ref.View()
	v.DropTail()

	canceled := make(chan struct{})
	at, found, err := v.MaxTimestamp(canceled)
	checkEqual(t, "MaxTimestamp(): error", err, nil)
	checkEqual(t, "MaxTimestamp(): found", found, true)
	checkEqual(t, "MaxTimestamp(): offset", at.Offset, 39)

	close(canceled)
	for name, search := range map[string]func() (logreader.TimestampOffset, bool, error){
		"latest": func() (logreader.TimestampOffset, bool, error) { return v.MaxTimestamp(canceled) },
		"since":  func() (logreader.TimestampOffset, bool, error) { return v.OffsetForTime(9000, canceled) },
	} {
		if got := allocatedBytes(func() { search() }); got > 8<<20 {
			t.Errorf("%s: canceled search allocated %d KiB, want at most 8 MiB", name, got>>10)
		}
	}
}
