package wal

import (
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// growthEntryBytes is small enough for the WAL.
const growthEntryBytes = 60 << 10

// holdFlush starts a flush that does not reach Badger until release is called. The active buffer is
// then empty, and may grow to 64 MiB.
func holdFlush(t *testing.T, s *Store, states []storage.State) (release func()) {
	t.Helper()
	s.bufferBytes = 64 << 20
	s.growthTime = math.MaxInt64 // independent of the machine's speed

	released := make(chan struct{})
	release = sync.OnceFunc(func() { close(released) })
	t.Cleanup(release)

	commit := s.disk.commit
	s.disk.commit = func(transaction badger.Transaction) error {
		<-released
		return commit(transaction)
	}

	for s.isFlushIdle() {
		appendToAll(t, s, states, growthEntryBytes)
	}
	return release
}

// growBuffer writes until the active buffer exceeds the given size. It fails instead of waiting for
// the flush.
func growBuffer(t *testing.T, s *Store, states []storage.State, bytes int64) {
	t.Helper()
	watchdog := time.AfterFunc(time.Minute, func() { panic("a write is waiting for the flush in flight") })
	defer watchdog.Stop()

	for s.active.bytes <= bytes {
		appendToAll(t, s, states, growthEntryBytes)
	}
}

// saturate writes until a write waits for a flush. It maintains the ballast as a node does, and
// ends the flush when the ballast covers the largest buffers.
func saturate(t *testing.T, s *Store, states []storage.State) {
	t.Helper()
	release := holdFlush(t, s, states)
	s.growthTime = 0

	var maintenance sync.WaitGroup
	defer maintenance.Wait()
	maintenance.Go(func() {
		defer release()
		polltest.Until(t, "the ballast covers the largest buffers", func() bool {
			return s.RestoreBallast() == nil && s.base.ReplayableBufferBytes() >= s.base.WriteBufferBytes()
		})
	})

	for held := s.lastFlush; s.lastFlush == held; {
		appendToAll(t, s, states, growthEntryBytes)
	}
	s.flush()
}

func TestBufferGrowsOnlyAsFarAsBallastCoversIt(t *testing.T) {
	options := testOptions(t, t.TempDir())
	options.BallastBytes = 1 << 20
	options.WriteBufferBytes = 8 << 20
	s, states := newTestStoreWith(t, options)
	if s.DiskSpace().Total < 256*options.WriteBufferBytes {
		t.Skip("the file system is too small for the write buffers")
	}

	canGrow := func() bool {
		s.growthTime = math.MaxInt64
		s.active.bytes = 7 << 20
		defer func() { s.active.bytes = 0 }()
		return !s.isFull()
	}

	if err := s.RestoreBallast(); err != nil {
		t.Fatal(err)
	}
	if canGrow() {
		t.Error("a buffer may grow, although the ballast does not cover its replay")
	}

	saturate(t, s, states)
	if !canGrow() {
		t.Error("a buffer may not grow after the store was saturated and the ballast was restored")
	}
}

func TestGrownBufferSurvivesCrashAtEachFlush(t *testing.T) {
	longtest.Require(t)

	s, states := newTestStore(t)
	release := holdFlush(t, s, states)
	growBuffer(t, s, states, maxFlushBytes+minFlushBytes)

	expectAllEntries := func(moment string) {
		t.Helper()
		want := slices.Repeat([]uint64{states[0].Last.Index}, replicas)
		expectRecoveredLogs(t, "crash "+moment, crashImage(t, s), growthEntryBytes, want)
	}

	// crashImage waits for the flush, which must not happen while it is held.
	held := s.lastFlush
	s.lastFlush = nil
	expectAllEntries("before the first flush")
	s.lastFlush = held

	release()
	if err := s.waitForFlush(); err != nil {
		t.Fatal(err)
	}
	expectAllEntries("between the flushes")

	appendToAll(t, s, states, growthEntryBytes)
	if !s.active.isEmpty() {
		t.Fatalf("the next write left %d bytes in the active buffer, want a flush", s.active.bytes)
	}
	expectAllEntries("after the second flush")
}

// A node can restart with less memory than its buffers had before the crash.
func TestScanDoesNotLoadGrownSegments(t *testing.T) {
	s, states := newTestStore(t)
	holdFlush(t, s, states)
	growBuffer(t, s, states, 10*segmentBytes)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	recovered, _, err := (&recoveredLog{dir: s.dir}).Scan(s.base.DurableVersion())
	runtime.ReadMemStats(&after)

	if err != nil {
		t.Fatal(err)
	}
	if want := s.DurableVersion(); recovered != want {
		t.Errorf("recovered version = %d, want %d", recovered, want)
	}
	if got, limit := after.TotalAlloc-before.TotalAlloc, uint64(4*segmentBytes); got > limit {
		t.Errorf("the scan allocated %d MiB, want at most %d MiB", got>>20, limit>>20)
	}
}

func TestBufferStopsGrowing(t *testing.T) {
	tests := []struct {
		name       string
		reachLimit func(*Store)
	}{
		{name: "at its memory limit", reachLimit: func(s *Store) { s.bufferBytes = s.active.bytes - 1 }},
		{name: "after the growth time", reachLimit: func(s *Store) { s.growthTime = time.Since(s.active.created) }},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			s, states := newTestStore(t)
			holdFlush(t, s, states)
			growBuffer(t, s, states, minFlushBytes)
			if s.shouldFlush() {
				t.Fatal("writes wait for the flush although the buffer can grow")
			}

			test.reachLimit(s)

			if !s.shouldFlush() {
				t.Error("the buffer continues to grow")
			}
		})
	}
}

// The flush of a grown buffer could take the disk far below its watermark.
func TestBufferDoesNotGrowOnNearlyFullDisk(t *testing.T) {
	options := testOptions(t, t.TempDir())
	options.Watermarks = diskspace.Watermarks{FreePercent: 100}
	s, err := Open(options)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if s.DiskSpace().Total == 0 {
		t.Skip("the size of the file system is unknown")
	}

	s.growthTime = math.MaxInt64
	s.active.bytes = minFlushBytes + 1

	if !s.isFull() {
		t.Error("a due buffer may grow, although the free space is below the watermark")
	}
}

// Tiny entries need a key per storage.MaxPackEntries. If the buffer reserved too few keys, Badger
// would reject the flush of acknowledged writes.
func TestGrownBufferReservesKeysForLongAppends(t *testing.T) {
	const entriesPerWrite = 30_000
	b := newWriteBuffer()
	state := storage.State{RaftGroup: 9, Replica: 1}

	for number := uint64(1); b.bytes < 3*maxFlushBytes; number++ {
		entries := make([]*raftpb.Entry, entriesPerWrite)
		for i := range entries {
			state.Last.Index++
			entries[i] = &raftpb.Entry{Index: new(state.Last.Index)}
		}
		reserved := b.cost.Plus(replicaCost).Plus(b.longAppendCost())

		w := writeBatch{appends: []storage.Append{{State: state, Entries: entries}}}
		b.add(number, w, make([]appendEffect, 1), 0)

		if actual := costOf(b.transaction().Appends); actual.Keys > reserved.Keys || actual.Bytes > reserved.Bytes {
			t.Fatalf("a buffer of %d MiB costs %+v, but reserved %+v", b.bytes>>20, actual, reserved)
		}
	}
}

// Open reads both segments entirely, so grown segments would slow down a clean restart.
func TestCloseShrinksGrownSegments(t *testing.T) {
	s, states := newTestStore(t)
	release := holdFlush(t, s, states)
	growBuffer(t, s, states, 2*segmentBytes)
	release()

	if err := s.Close(); err != nil {
		t.Fatal(err)
	}

	for _, name := range segmentNames {
		info, err := os.Stat(filepath.Join(s.dir, name))
		if err != nil {
			t.Fatal(err)
		}
		if info.Size() != segmentBytes {
			t.Errorf("%s has %d bytes, want %d", name, info.Size(), segmentBytes)
		}
	}
}
