package wal

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// ioOutcome is the result of an I/O. A crash during the I/O leaves the files of ioLost or
// ioUnconfirmed.
type ioOutcome string

const (
	ioDone        ioOutcome = "done"
	ioLost        ioOutcome = "lost"        // fails without an effect
	ioUnconfirmed ioOutcome = "unconfirmed" // becomes durable, but fails
)

// heldIO is a blocked I/O.
type heldIO chan ioOutcome

// finish lets the I/O run, and waits for it.
func (h heldIO) finish(o ioOutcome) {
	h <- o
	<-h
}

// bypassFixture is a store with two replicas, and a model of its durable contents.
type bypassFixture struct {
	*Store
	t           *testing.T
	extents     bool
	model       *memory.Store
	bulk, small storage.State
	held        chan heldIO
}

func newBypassFixture(t *testing.T, extents bool) *bypassFixture {
	f := &bypassFixture{t: t, extents: extents, model: memory.New(), held: make(chan heldIO)}
	f.Store = f.open(t.TempDir())

	f.bulk = storage.State{RaftGroup: 9, Replica: 1}
	f.small = storage.State{RaftGroup: 9, Replica: 2}
	c := checkpoint(storage.Position{}, 0)
	f.apply(storage.Append{State: f.bulk, Checkpoint: c}, storage.Append{State: f.small, Checkpoint: c})
	return f
}

func (f *bypassFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *bypassFixture) open(dir string) *Store {
	o := testOptions(f.t, dir)
	o.DisableExtents = !f.extents
	s, err := Open(o)
	f.check(err)
	f.t.Cleanup(func() { _ = s.Close() }) // returns injected failures
	return s
}

func (f *bypassFixture) apply(appends ...storage.Append) {
	f.t.Helper()
	f.check(errors.Join(f.Write(appends), f.model.Write(appends)))
}

// holdIO blocks each later I/O and sends it to f.held, until the returned function is called.
func (f *bypassFixture) holdIO() (stop func()) {
	hold := func(io func() error) (err error) {
		h := make(heldIO)
		defer close(h)
		f.held <- h

		o := <-h
		if o != ioLost {
			err = io()
		}
		if o != ioDone {
			err = errors.New("injected failure")
		}
		return err
	}

	disk := f.disk
	f.disk = diskWrites{
		log: func(to *segmentWriter, number uint64, body []byte) error {
			return hold(func() error { return disk.log(to, number, body) })
		},
		commit: func(t badger.Transaction) error { return hold(func() error { return disk.commit(t) }) },
		stage: func(appends []storage.Append) (packs [][]badger.StagedPack, err error) {
			err = hold(func() (err error) {
				packs, err = disk.stage(appends)
				return err
			})
			return packs, err
		},
	}
	return func() { f.disk = disk }
}

// start begins a write, and returns its first I/O and its result.
func (f *bypassFixture) start(w writeBatch) (heldIO, chan error) {
	result := make(chan error, 1)
	go func() { result <- f.write(w) }()
	return <-f.held, result
}

// ioOrder is a schedule for a bulk write and a small write that starts during its first I/O.
type ioOrder struct {
	extents, smallFirst bool
	bulk, small         ioOutcome
	record              ioOutcome // of the WAL record that completes the bulk write
}

func TestConcurrentWritesBecomeDurableOrFailInEveryOrder(t *testing.T) {
	outcomes := []ioOutcome{ioDone, ioLost, ioUnconfirmed}
	for n := range 2 * 2 * 3 * 3 * 3 {
		o := ioOrder{
			extents:    n%2 == 0,
			smallFirst: n/2%2 == 0,
			bulk:       outcomes[n/4%3],
			small:      outcomes[n/12%3],
			record:     outcomes[n/36],
		}

		// After a failure, the store does not write the record.
		possible := o.bulk == ioDone && o.small == ioDone || o.record == ioLost
		inShortRun := o.smallFirst && o.small == ioDone
		if possible && (longtest.Enabled || inShortRun) {
			t.Run(fmt.Sprintf("%+v", o), o.run)
		}
	}
}

func (o ioOrder) run(t *testing.T) {
	t.Parallel()
	f := newBypassFixture(t, o.extents)
	f.apply(nextWrite(&f.bulk, 100).appends...)

	// Block both writes in their first I/O.
	stop := f.holdIO()
	bulk := nextWrite(&f.bulk, bypassBytes)
	small := nextWrite(&f.small, 100)
	bulkIO, bulkResult := f.start(bulk)
	smallIO, smallResult := f.start(small)
	f.check(compareStores(f.Store, f.model)) // reads neither wait nor see unsynced data

	// Finish the I/Os in the scheduled order.
	if !o.smallFirst {
		bulkIO.finish(o.bulk)
	}
	smallIO.finish(o.small)
	smallErr := <-smallResult
	if o.smallFirst {
		bulkIO.finish(o.bulk)
	}

	// The bulk write either continues with its record or fails.
	var bulkErr error
	select {
	case record := <-f.held:
		record.finish(o.record)
		bulkErr = <-bulkResult
	case bulkErr = <-bulkResult:
	}
	stop()

	if want := o.small == ioDone; (smallErr == nil) != want {
		t.Errorf("the small write returned %v, want success = %t", smallErr, want)
	}
	if want := o.record == ioDone; (bulkErr == nil) != want {
		t.Errorf("the bulk write returned %v, want success = %t", bulkErr, want)
	}
	if bulkErr != nil {
		if err := f.Write(nil); err == nil {
			t.Error("a write succeeded after a failure, want an error")
		}
	}

	// A restart recovers exactly the writes that became durable, even if they reported a failure.
	if o.small != ioLost {
		f.check(f.model.Write(small.appends))
	}
	bulkCommitted := !o.extents && o.bulk != ioLost
	if o.record != ioLost || bulkCommitted {
		f.check(f.model.Write(bulk.appends))
	}
	recovered := f.open(copyDir(t, f.dir))
	f.check(compareStores(recovered, f.model))
	if recovered.DurableVersion() < f.DurableVersion() {
		t.Errorf("the durable version fell from %d to %d", f.DurableVersion(), recovered.DurableVersion())
	}
}

// Badger loses an overtaken transaction. This is data loss only after the acknowledgement.
func TestLossOfOvertakenCopyIsDetected(t *testing.T) {
	f := newBypassFixture(t, true)
	early := crashImage(t, f.Store)
	late := crashImage(t, f.Store)

	// Block the commit of a copied chunk while small writes overtake it.
	stop := f.holdIO()
	chunk, next := storage.Append{State: f.bulk}, f.bulk
	chunk.NextEntries = nextWrite(&next, bypassBytes).appends[0].Entries
	chunk.State.Next.Last = next.Last
	chunkIO, result := f.start(writeBatch{appends: []storage.Append{chunk}})
	for range 3 {
		w := nextWrite(&f.small, 100)
		io, result := f.start(w)
		io.finish(ioDone)
		f.check(errors.Join(<-result, f.model.Write(w.appends)))
	}

	// Neither image has the chunk in Badger. Only the late one has a WAL from after its commit.
	copyWAL(t, f.Store, early)
	stop()
	chunkIO.finish(ioDone)
	f.check(<-result)
	copyWAL(t, f.Store, late)

	for range 2 {
		s := f.open(early)
		f.check(errors.Join(compareStores(s, f.model), s.Close()))
	}

	if suspect := f.open(late).SuspectReplicas(); len(suspect) != 2 {
		t.Errorf("after losing the acknowledged chunk: got suspect replicas %v, want both", suspect)
	}
}

func TestStagedWriteNeedsNoCommitAndNoBufferMemory(t *testing.T) {
	f := newBypassFixture(t, true)
	version := f.base.DurableVersion()

	for range 4 {
		f.apply(nextWrite(&f.bulk, 1<<20).appends...)
		f.apply(nextWrite(&f.bulk, 1000).appends...)
	}

	if got := f.base.DurableVersion(); got != version {
		t.Errorf("Badger's version = %d, want %d (no commit)", got, version)
	}
	if got, limit := f.active.bytes, int64(9*blockBytes); got > limit {
		t.Errorf("the buffer has %d bytes, want at most %d", got, limit)
	}

	// After a replay and after a flush, extents hold only the large entries, and each only once.
	recovered := f.open(crashImage(t, f.Store))
	f.check(recovered.Erase(t.Context())) // frees all extents that are not retained
	f.flush()
	for name, s := range map[string]*Store{"flushed": f.Store, "recovered": recovered} {
		f.check(compareStores(s, f.model))

		info, err := os.Stat(filepath.Join(s.dir, "extents", "00000001.ext"))
		f.check(err)
		if got, want := info.Size(), int64(4*(1<<20+blockBytes)); got != want {
			t.Errorf("%s store: the extent file has %d bytes, want %d", name, got, want)
		}

		const maxInExtents, minLive = 4<<20 + 999, 4<<20 + 4000
		usage := s.Usage()
		if usage.InExtents > maxInExtents {
			t.Errorf("%s store: InExtents = %d, want at most %d", name, usage.InExtents, maxInExtents)
		}
		if usage.Live < minLive {
			t.Errorf("%s store: Live = %d, want at least %d", name, usage.Live, minLive)
		}
	}
}

func TestCorruptStagedPackAffectsOnlyItsReplica(t *testing.T) {
	f := newBypassFixture(t, true)
	f.apply(nextWrite(&f.bulk, bypassBytes).appends...)
	f.apply(nextWrite(&f.small, 100).appends...)

	overwrite := func(path string) error { return os.WriteFile(path, make([]byte, 2*bypassBytes), 0o600) }
	for name, corrupt := range map[string]func(string) error{"removed": os.Remove, "overwritten": overwrite} {
		dir := crashImage(t, f.Store)
		f.check(corrupt(filepath.Join(dir, "extents", "00000001.ext")))

		for start := range 2 {
			s := f.open(dir)
			if suspect := s.SuspectReplicas(); len(suspect) != 1 || suspect[f.bulk.Replica] == nil {
				t.Errorf("%s file, start %d: got suspect replicas %v, want only replica 1", name, start, suspect)
			}
			f.check(errors.Join(compareReplica(s, f.model, f.small), s.Close()))
		}
	}
}

// Two writers mix large appends with truncation, trimming, new generations and removal.
func TestConcurrentRandomWritesMatchModel(t *testing.T) {
	for _, extents := range []bool{true, false} {
		f := newBypassFixture(t, extents)
		for round := range longtest.Size[uint64](1, 3) {
			var writers sync.WaitGroup
			for slot := range storage.ReplicaID(2) {
				writers.Go(func() {
					for step := range uint64(40) {
						if err := f.writeAndRead(slot+1, 1+40*round+step); err != nil {
							t.Errorf("extents %v, round %d, step %d: %v", extents, round, step, err)
							return
						}
					}
				})
			}
			writers.Wait()

			dir := crashImage(t, f.Store)
			inspected, err := Inspect(dir)
			f.check(err)
			f.check(errors.Join(compareStores(inspected, f.model), inspected.Close()))

			f.extents = round != 1
			f.check(compareStores(f.open(dir), f.model))
		}
	}
}

// writeAndRead applies a random append, and compares a random read with the model.
func (f *bypassFixture) writeAndRead(slot storage.ReplicaID, step uint64) error {
	random := rand.New(rand.NewPCG(step, uint64(slot)))
	states, _ := f.model.Replicas()
	a := randomAppend(f.model, states, slot, step, random)
	if len(a.Entries) > 0 && random.IntN(2) == 0 {
		a.Entries[random.IntN(len(a.Entries))].Data = lastEntry(a.State, bypassBytes).Data
	}

	s := a.State
	err := errors.Join(f.Write([]storage.Append{a}), f.model.Write([]storage.Append{a}))
	if err != nil || a.Remove || s.Last == s.Start {
		return err
	}

	lo := s.Last.Index - random.Uint64N(min(20, s.Last.Index-s.Start.Index))
	maxBytes := random.Uint64N(1 << 20)
	got, err := f.Entries(s.Replica, lo, s.Last.Index+1, maxBytes)
	want, _ := f.model.Entries(s.Replica, lo, s.Last.Index+1, maxBytes)
	if !slices.EqualFunc(got, want, func(a, b *raftpb.Entry) bool {
		return a.GetIndex() == b.GetIndex() && a.GetTerm() == b.GetTerm() && bytes.Equal(a.Data, b.Data)
	}) {
		return fmt.Errorf("read %d entries from %d, which differ from the model's %d: %v", len(got), lo, len(want), err)
	}
	return nil
}
