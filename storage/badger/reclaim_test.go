package badger

import (
	"bytes"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The test fills six value log files, trims nearly all entries and calls Reclaim.
func TestSpaceReclaimedWhenIdle(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer func() { mustClose(t, s) }()
	l := newLogGenerator(1, retainAll, 256<<10)
	for range 96 {
		mustWrite(t, s, l.nextAppend(16))
	}
	if n := len(files.ValueLogs(dir)); n < 6 {
		t.Fatalf("got %d value log files, want at least 6", n)
	}

	l.retainEntries = 8
	mustWrite(t, s, l.nextAppend(1))
	mustClose(t, s)
	s = mustOpen(t, dir) // the deletions are still pending

	full := s.Usage()
	reclaimUntilFileCount(t, s, 3) // two files have live entries
	if err := s.freeValueLog(t.Context(), time.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}

	now := s.Usage()
	if now.Disk > 16<<20 {
		t.Errorf("the store uses %d MiB, want at most 16", now.Disk>>20)
	}
	if full.Reclaimed != 0 {
		t.Errorf("Usage reports %d bytes reclaimed after Open, want 0", full.Reclaimed)
	}
	freed := full.Disk - now.Disk
	if got := int64(now.Reclaimed); got < freed*9/10 || got > freed*11/10 {
		t.Errorf("Usage reports %d MiB reclaimed, want within 10%% of the %d MiB freed", got>>20, freed>>20)
	}
	t.Logf("reclaimed %d of %d MiB; %d MiB freed on disk", now.Reclaimed>>20, full.Disk>>20, (full.Disk-now.Disk)>>20)
	if want := int64(8 * len(l.data)); now.Live < want || now.Live > want+1000 {
		t.Errorf("%d bytes are live, want %d and a checkpoint", now.Live, want)
	}

	mustRead(t, s, 1, l.state.Start.Index+1, l.state.Last.Index+1, 1<<62)
}

// With extents, the value log can contain only checkpoints.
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

// reclaimUntilFileCount calls Reclaim until the reclaimer has left at most want value log files.
func reclaimUntilFileCount(t *testing.T, s *Store, want int) {
	t.Helper()
	polltest.Until(t, "the value log files are deleted", func() bool {
		reclaimAll(t, s)
		return len(files.ValueLogs(s.options.Dir)) <= want
	})
	if err := s.freeValueLog(t.Context(), time.Now()); err != nil { // waits for the reclaimer's accounting
		t.Fatal(err)
	}
}

// The test writes five value log files without calling Reclaim, and retains a quarter of one.
func TestSpaceReclaimedUnderLoad(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer mustClose(t, s)

	l := newLogGenerator(1, 64, 256<<10)
	for range 160 {
		mustWrite(t, s, l.nextAppend(8))
	}

	polltest.Until(t, "the value log files are deleted", func() bool {
		mustWrite(t, s, l.nextAppend(1))
		return len(files.ValueLogs(dir)) <= 2
	})
	if got := mustRead(t, s, 1, l.state.Start.Index+1, l.state.Last.Index+1, 1<<62); len(got) != 64 {
		t.Fatalf("got %d retained entries, want 64", len(got))
	}
}

func TestValueLogFileCountIsBounded(t *testing.T) {
	const defaultMaxMapCount = 65530
	for _, capacity := range []int64{100e9, 4e12, 16e12} {
		if n := capacity / valueLogBytesFor(capacity); n > defaultMaxMapCount/3 {
			t.Errorf("%d GB need %d mapped files, want at most %d", capacity/1e9, n, defaultMaxMapCount/3)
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

	kept := newLogGenerator(1, retainAll, 1<<20)
	removed := newLogGenerator(2, retainAll, 1<<20)
	kept.data = bytes.Repeat([]byte("k"), 1<<20)
	mustWrite(t, s, kept.nextAppend(61), removed.nextAppend(4))
	mustWrite(t, s, storage.Append{State: removed.state, Remove: true})
	reclaimAll(t, s)

	// With this watermark, any disk is low on space.
	s.options.Watermarks.FreePercent = 100
	s.DiskSpace()
	reclaimUntilFileCount(t, s, 2)

	if used := files.SizeOf(s.options.Dir, "*.vlog"); used > 62<<20 {
		t.Errorf("the value log uses %d MiB, want 61", used>>20)
	}
	checkEntries(t, "retained replica", mustRead(t, s, 1, 11, 72, 1<<30), 61, kept.data)
}
