package replicamgr

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/memory"
)

// deferredRuntime queues goroutines until the test calls run. Timed waits return immediately.
type deferredRuntime struct {
	actors.Goroutines
	queue     []func()
	runOnWait bool // also run the queue on an unbounded Wait
}

func (r *deferredRuntime) Go(f func()) { r.queue = append(r.queue, f) }

func (r *deferredRuntime) Wait(d time.Duration, channels ...<-chan struct{}) int {
	if d != actors.Forever {
		return -1
	}
	if r.runOnWait {
		r.run()
	}
	return r.Goroutines.Wait(d, channels...)
}

func (r *deferredRuntime) run() {
	queue := r.queue
	r.queue = nil
	for _, f := range queue {
		f()
	}
}

// flakyStore fails the given number of Entries calls with EIO.
type flakyStore struct {
	storage.Store
	fails int
}

func (s *flakyStore) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	if s.fails > 0 {
		s.fails--
		return nil, fmt.Errorf("%w: %w", storage.ErrCorrupt, unix.EIO)
	}
	return s.Store.Entries(r, lo, hi, maxBytes)
}

// A read that succeeds on retry does not quarantine the replica. If the replica itself was the
// reader, it is reopened. A failed retry quarantines it.
func TestReadErrorQuarantinesOnlyIfPersistent(t *testing.T) {
	const raftGroup, r = 256, 7
	for _, c := range []struct {
		fails       int
		byReplica   bool // the replica reads
		quarantined bool
	}{{1, false, false}, {2, false, true}, {1, true, false}, {2, true, true}} {
		mgr := newManagerWithImage(replicatedAssignment(raftGroup), 0, corruptionOnlyHost{})
		clock, writer, disk := &deferredRuntime{}, &recordingWriter{}, &flakyStore{Store: memory.New()}
		mgr.nodeCtx.Runtime, mgr.Writer, mgr.Disk = clock, writer, disk
		a := bootstrapAppend(raftGroup)
		a.State.Last.Index++
		a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)}}
		if err := errors.Join(disk.Write([]storage.Append{a}), disk.SetMaxCreatedReplica(r),
			openTestReplica(mgr)); err != nil {
			t.Fatal(err)
		}
		disk.fails = c.fails
		read := func() error {
			_, err := mgr.Store().Entries(r, a.State.Last.Index, a.State.Last.Index+1, 0)
			return err
		}
		err := read()
		if !errors.Is(err, unix.EIO) {
			t.Fatalf("%+v: got %v, want EIO", c, err)
		}
		before := mgr.replicas.Get(raftGroup)
		if c.byReplica {
			replicaHost{mgr}.Quarantine(raftGroup, r, err)
		}
		if len(writer.all) > 0 {
			t.Errorf("%+v: replica quarantined before the retry", c)
		}
		clock.run()
		quarantined := len(writer.all) > 0 && writer.all[0].Append.Quarantine
		mgr.tasks.run()
		if quarantined != c.quarantined || len(mgr.Lost()) > 0 != c.quarantined {
			t.Errorf("%+v: got quarantined %v, lost %v", c, quarantined, mgr.Lost())
		}
		if c.quarantined {
			continue
		}
		if stopped := mgr.replicas.Get(raftGroup) != before; stopped != c.byReplica {
			t.Errorf("%+v: unexpected stopped = %v", c, stopped)
		}
		if err := errors.Join(openTestReplica(mgr), read()); err != nil || mgr.replicas.Get(raftGroup) == nil {
			t.Errorf("%+v: replica unusable after the retry: %v", c, err)
		}
	}
}

// The scrubber must count persistent read errors as corruption, but not transient errors.
func TestRetryingStoreWaitsForRetry(t *testing.T) {
	for fails, corrupt := range map[int]bool{1: false, 100: true} {
		mgr := newManagerWithImage(localAssignment(256)[256], 0, corruptionOnlyHost{})
		disk := &flakyStore{Store: memory.New()}
		mgr.nodeCtx.Runtime, mgr.Writer, mgr.Disk = &deferredRuntime{runOnWait: true}, &recordingWriter{}, disk
		a := bootstrapAppend(256)
		a.State.Last.Index++
		a.Entries = []*raftpb.Entry{{Index: new(a.State.Last.Index), Term: new(a.State.Last.Term)}}
		if err := disk.Write([]storage.Append{a}); err != nil {
			t.Fatal(err)
		}
		disk.fails = fails
		_, err := mgr.RetryingStore().Entries(a.State.Replica, a.State.Last.Index, a.State.Last.Index+1, 0)
		if errors.Is(err, storage.ErrCorrupt) != corrupt || errors.Is(err, errTransient) {
			t.Errorf("%d read failures: unexpected error %v", fails, err)
		}
	}
}

// A replica that waits for a read retry ignores messages. Corruption found meanwhile must still
// quarantine it, so that it never votes again.
func TestCorruptionDuringReadRetryQuarantines(t *testing.T) {
	const raftGroup, r = 256, 7
	mgr := newManagerWithImage(replicatedAssignment(raftGroup), 0, corruptionOnlyHost{})
	clock, writer, disk := &deferredRuntime{}, &recordingWriter{}, &flakyStore{Store: memory.New(), fails: 1}
	mgr.nodeCtx.Runtime, mgr.Writer, mgr.Disk = clock, writer, disk
	if err := errors.Join(disk.Write([]storage.Append{bootstrapAppend(raftGroup)}), disk.SetMaxCreatedReplica(r),
		openTestReplica(mgr)); err != nil {
		t.Fatal(err)
	}
	_, err := mgr.Store().Entries(r, 1, 2, 0)
	mgr.replicas.Get(raftGroup).Send(&replica.CorruptionDetected{Cause: err})
	_ = mgr.classifyReadError(r, fmt.Errorf("a checksum is wrong: %w", storage.ErrCorrupt), nil)
	disk.Store = alwaysReadableStore{disk.Store}
	clock.run()
	if len(writer.all) == 0 || !writer.all[0].Append.Quarantine {
		t.Error("replica was not quarantined")
	}
}

// alwaysReadableStore is a store whose Entries never fails.
type alwaysReadableStore struct{ storage.Store }

func (alwaysReadableStore) Entries(storage.ReplicaID, uint64, uint64, uint64) ([]*raftpb.Entry, error) {
	return nil, nil
}

// replicatedAssignment returns a local replica that has a peer, so that its quarantine is persisted.
func replicatedAssignment(raftGroup storage.RaftGroupID) metadata.PlacedReplica {
	p := localAssignment(raftGroup)[raftGroup]
	p.Partition.Replicas = append(p.Partition.Replicas, metadata.Replica{ID: 8, Node: 2})
	return p
}
