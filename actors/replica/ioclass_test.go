package replica

import (
	"slices"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// classRecorder records the I/O class of each read.
type classRecorder struct {
	storage.Store
	classes []iosched.Class
}

func (c *classRecorder) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return c.ReadEntries(r, lo, hi, maxBytes, storage.ReadOptions{})
}

func (c *classRecorder) ReadEntries(
	r storage.ReplicaID, lo, hi, maxBytes uint64, o storage.ReadOptions,
) ([]*raftpb.Entry, error) {
	c.classes = append(c.classes, o.Class)
	return c.Store.Entries(r, lo, hi, maxBytes)
}

func TestIOClassAppliesToOffsetLookupAndRead(t *testing.T) {
	n := newSingleNode(t)
	for range 20 {
		n.produce(batch.Record{Key: []byte("k"), Value: []byte("v")})
	}

	v := *n.ref.View()
	store := &classRecorder{Store: n.store}
	source := v.Source()
	source.Store = store
	v.SetSource(source)
	v.SetCaches(nil, nil)

	expect := func(operation string, want iosched.Class, err error) {
		t.Helper()
		if err != nil {
			t.Errorf("%s: %v", operation, err)
		}
		if got := slices.Compact(store.classes); !slices.Equal(got, []iosched.Class{want}) {
			t.Errorf("%s: got I/O classes %v, want only %v", operation, got, want)
		}
		store.classes = nil
	}

	limits := logreader.Limits{MaxBytes: 1 << 20, Upto: v.HighWatermark}
	_, _, err := v.ReadForConsumer(7, limits, true)
	expect("ReadForConsumer", iosched.Fetch, err)

	err = v.WithClass(iosched.Maintenance).ScanRange(7, 9, func(batch.Batch) error { return nil })
	expect("ScanRange", iosched.Maintenance, err)

	_, err = v.Read(7, limits)
	expect("Read", iosched.Foreground, err)
}
