//go:build !race

// Excluded from race builds: value log GC calls DB.MaxVersion, which reads the memtable version
// without synchronization (Badger v4.9.6, db.go:444). The race is benign: the word is aligned, and
// a stale value only retains more tombstones.

package badger

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The test fills six value log files, trims nearly all entries and calls Reclaim.
func TestSpaceReclaimedWhenIdle(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer func() { mustClose(t, s) }()
	l := newLogGenerator(1, 1<<40, 256<<10)
	for range 96 {
		mustWrite(t, s, l.nextAppend(16))
	}
	if n := len(files.ValueLogs(dir)); n < 6 {
		t.Fatalf("got %d value log files, want at least 6", n)
	}
	l.retainEntries = 8
	mustWrite(t, s, l.nextAppend(1))
	mustClose(t, s)
	s = mustOpen(t, dir) // Open must recompute the dead bytes
	full := s.Usage()
	reclaimUntilFileCount(t, s, 2)
	now := s.Usage()
	if freed := full.Disk - now.Disk; int64(now.Reclaimed) < freed*9/10 || int64(now.Reclaimed) > freed*11/10 ||
		full.Reclaimed != 0 {
		t.Errorf("Usage reports %d MiB reclaimed, but %d MiB were freed", now.Reclaimed>>20, freed>>20)
	}
	t.Logf("reclaimed %d of %d MiB; %d MiB freed on disk", now.Reclaimed>>20, full.Disk>>20, (full.Disk-now.Disk)>>20)
	if want := int64(8 * len(l.data)); now.Live < want || now.Live > want+1000 {
		t.Errorf("%d bytes are live, want %d and a checkpoint", now.Live, want)
	}
	if _, err := s.Entries(1, l.state.Start.Index+1, l.state.Last.Index+1, 1<<62); err != nil {
		t.Fatal(err)
	}
}

// With extents, the value log can contain only checkpoints, so no entry deletion triggers GC.
func TestObsoleteCheckpointsAreReclaimed(t *testing.T) {
	longtest.Require(t)
	machine := make([]byte, 16<<20)
	for _, name := range []string{"replaced", "removed"} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			s := mustOpen(t, dir)
			defer mustClose(t, s)
			l := newLogGenerator(1, 1, 1)
			for range 10 {
				mustWrite(t, s, l.nextAppend(1))
				a := l.nextAppend(1)
				a.Checkpoint.Machine = machine
				mustWrite(t, s, a)
				if name == "removed" {
					mustWrite(t, s, storage.Append{State: l.state, Remove: true})
					l = newLogGenerator(l.state.Replica+1, 1, 1)
				}
			}
			reclaimUntilFileCount(t, s, 2)
		})
	}
}

// reclaimUntilFileCount calls Reclaim until at most want value log files remain and GC has
// finished.
func reclaimUntilFileCount(t *testing.T, s *Store, want int) {
	t.Helper()
	deadline := time.After(20 * time.Second)
	for poll := time.NewTicker(10 * time.Millisecond); ; {
		reclaimAll(t, s)
		if len(files.ValueLogs(s.options.Dir)) <= want && !s.reclaim.isGCRunning() {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("timed out with %d value log files: %v",
				len(files.ValueLogs(s.options.Dir)), files.ValueLogs(s.options.Dir))
		case <-poll.C:
		}
	}
}

// The test writes 16 value log files continuously and retains a quarter of one.
func TestSpaceReclaimedUnderLoad(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	peak := 0
	l := newLogGenerator(1, 64, 256<<10)
	for i := range 512 {
		mustWrite(t, s, l.nextAppend(8))
		if i%16 == 0 {
			peak = max(peak, len(files.ValueLogs(dir)))
		}
	}
	if peak > 9 {
		t.Fatalf("value log grew to %d files, want at most 9", peak)
	}
	if got, err := s.Entries(1, l.state.Start.Index+1, l.state.Last.Index+1, 1<<62); err != nil || len(got) != 64 {
		t.Fatalf("%d entries, %v", len(got), err)
	}
}

// The test simulates a GC that ran before the deletions were compacted: most of the value log is
// dead, but the dead-byte counter is zero. Later writes are too small to trigger GC themselves.
func TestPrematureGCIsRetried(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	l := newLogGenerator(1, 1<<40, 256<<10)
	for range 96 {
		mustWrite(t, s, l.nextAppend(16))
	}
	l.retainEntries = 8
	s.reclaim.running = true // prevents GC
	mustWrite(t, s, l.nextAppend(1))
	reclaimAll(t, s)
	s.reclaim.running = false
	small := newLogGenerator(2, 1<<40, 100)
	full := len(files.ValueLogs(dir))
	if full < 6 {
		t.Fatalf("got %d value log files before the retry, want at least 6", full)
	}
	s.reclaim.dead = 0
	s.reclaim.retryNeeded.Store(true)
	deadline := time.After(60 * time.Second)
	for poll := time.NewTicker(time.Millisecond); len(files.ValueLogs(dir)) > 2; {
		mustWrite(t, s, small.nextAppend(1))
		select {
		case <-deadline:
			t.Fatalf("timed out with %d of %d value log files remaining", len(files.ValueLogs(dir)), full)
		case <-poll.C:
		}
	}
	if s.reclaim.retryNeeded.Load() {
		t.Error("retryNeeded is still set after a successful GC")
	}
}

// Without further writes, Reclaim retries a premature GC.
func TestPrematureGCIsRetriedWhenIdle(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	mustWrite(t, s, newLogGenerator(1, 1<<40, 100).nextAppend(10))
	reclaimAll(t, s)
	s.reclaim.retryNeeded.Store(true)
	deadline := time.After(30 * time.Second)
	for poll := time.NewTicker(time.Millisecond); s.reclaim.retryNeeded.Load(); {
		reclaimAll(t, s)
		select {
		case <-deadline:
			t.Fatal("timed out waiting for the GC retry")
		case <-poll.C:
		}
	}
}

// Badger compacts a level only when it is full, so deletions do not reach the keys in a lower
// level.
func TestSpaceReclaimedWithSeveralLevels(t *testing.T) {
	longtest.Require(t)
	o := testOptions(t, t.TempDir())
	o.baseLevelBytes = 64 << 10
	s := mustOpenWith(t, o)
	defer mustClose(t, s)
	var others []storage.Append
	for r := range storage.ReplicaID(2000) {
		others = append(others, newLogGenerator(r+2, 1<<40, 1).nextAppend(1))
	}
	mustWrite(t, s, others...)
	l := newLogGenerator(1, 1<<40, 1<<20)
	for range 8 {
		mustWrite(t, s, l.nextAppend(17))
	}
	s.reclaim.retryNeeded.Store(true) // compacts the keys into the last level
	reclaimUntilFileCount(t, s, 3)
	mustWrite(t, s, storage.Append{State: l.state, Remove: true})
	reclaimUntilFileCount(t, s, 1)
}

func TestValueLogFileCountIsBounded(t *testing.T) {
	const defaultMaxMapCount = 65530
	for _, capacity := range []int64{100e9, 4e12, 16e12} {
		if n := capacity / valueLogBytesFor(capacity); n > defaultMaxMapCount/3 {
			t.Errorf("%d GB need %d mapped files", capacity/1e9, n)
		}
	}
	if capacityOf(t.TempDir()+"/new/store") == 0 {
		t.Error("the capacity of a new directory is unknown")
	}
}

// A small part of a file is dead before the disk runs low, and nothing is deleted afterwards.
func TestLowDiskFreesPartsOfFiles(t *testing.T) {
	longtest.Require(t)
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)
	if !extent.Supported(s.options.Dir) {
		t.Skip("the file system cannot punch holes")
	}
	kept, removed := newLogGenerator(1, 1<<40, 1<<20), newLogGenerator(2, 1<<40, 1<<20)
	kept.data = bytes.Repeat([]byte("k"), 1<<20)
	mustWrite(t, s, kept.nextAppend(61), removed.nextAppend(4))
	mustWrite(t, s, storage.Append{State: removed.state, Remove: true})
	reclaimAll(t, s)
	s.options.Watermarks.FreePercent = 100
	s.DiskSpace()
	reclaimUntilFileCount(t, s, 2)
	if used := files.SizeOf(s.options.Dir, "*.vlog"); used > 62<<20 {
		t.Errorf("the value log uses %d MiB, want 61", used>>20)
	}
	if entries, err := s.Entries(1, 11, 72, 1<<30); len(entries) != 61 || !allHaveData(entries, kept.data) {
		t.Errorf("got %d retained entries, %v", len(entries), err)
	}
}

func TestGCMovesOnlyWhatFitsOnDisk(t *testing.T) {
	const file = minValueLogBytes
	for _, free := range []int64{1 << 20, 15 << 20, 40 << 20, 1 << 30} {
		ratio := gcRatioFor(storage.DiskSpace{Free: free, Total: 1 << 40}, file)
		if moved := int64((1 - ratio) * file); moved >= free || moved <= 0 || free >= file && ratio != gcRatio {
			t.Errorf("with %d bytes free, GC moves up to %d", free, moved)
		}
	}
}

// GC moves a value whose deletion is in the previous memtable. Compacting that memtable must not
// drop the deletion.
func TestGCDoesNotResurrectDeletedPacks(t *testing.T) {
	longtest.Require(t)
	var f *gcFixture
	deleted := newLogGenerator(2, 1<<40, 1000)
	f = newGCFixture(t, func(err error) { t.Error(err) }, func(line string) {
		if strings.HasPrefix(line, "Rewriting fid") {
			mustWrite(t, f.Store, storage.Append{State: deleted.state, Remove: true})
			reclaimAll(t, f.Store)
			f.writer.Lock()
			defer f.writer.Unlock()
			compat.SealMemtable(f.db)
		}
	})
	defer mustClose(t, f.Store)
	mustWrite(t, f.Store, deleted.nextAppend(1), f.generator.nextAppend(65))
	mustWrite(t, f.Store, storage.Append{State: f.generator.state, Remove: true})
	reclaimUntilFileCount(t, f.Store, 1)
	if !f.waitForCompaction(t.Context(), filepath.Join(f.options.Dir, "00002.mem")) {
		t.Fatal("the deletion was not compacted")
	}
	if n := countPacks(t, f.Store, 2); n != 0 {
		t.Errorf("the removed replica has %d packs", n)
	}
}
