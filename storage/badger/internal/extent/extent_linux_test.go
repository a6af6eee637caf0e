package extent

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
)

func TestBlockSetMatchesBitmap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	var set blockSet
	var want [64]bool
	var total int64

	for range 5000 {
		from := random.Uint32N(56)
		add := random.IntN(2) == 0
		r := blockRange{from, from + 1 + random.Uint32N(8)}
		if add {
			total += set.add(r)
		} else {
			total -= set.remove(r)
		}
		for i := r.from; i < r.to; i++ {
			want[i] = add
		}

		var got [64]bool
		for _, r := range set.complement(64).complement(64) {
			for i := r.from; i < r.to; i++ {
				got[i] = true
			}
		}
		if got != want {
			t.Fatalf("after add=%v of %v: blocks = %v, want %v", add, r, got, want)
		}
		if total != set.bytes() {
			t.Fatalf("after add=%v of %v: the set has %d bytes, but the changes sum to %d", add, r, set.bytes(), total)
		}
	}
}

// reclaimNow runs all due tasks synchronously.
func reclaimNow(t *testing.T, d *Dir, lowSpace bool) {
	t.Helper()
	for task, ok := d.nextTask(lowSpace, nil); ok; task, ok = d.nextTask(lowSpace, nil) {
		if err := d.runTask(t.Context(), task); err != nil {
			t.Fatal(err)
		}
	}
}

func mustOpen(t *testing.T, path string) *Dir {
	t.Helper()
	d, err := Open(path)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

var content = bytes.Repeat([]byte("x"), 100_001)

// writeFile writes a file of n extents.
func writeFile(t *testing.T, d *Dir, n int) []Location {
	t.Helper()
	sources := make([]Source, n)
	for i := range sources {
		sources[i].Parts = [][]byte{content[:7], nil, content[7:]}
	}
	a := d.NewAppender(1 << 30)
	defer a.Close()
	locations, err := a.Append(sources)
	if err != nil {
		t.Fatal(err)
	}
	return locations
}

// checkOnlyExtent checks that l is intact and that no other extent occupies space.
func checkOnlyExtent(t *testing.T, d *Dir, l Location) {
	t.Helper()
	r := d.NewReader()
	defer r.Close()
	got := make([]byte, l.Bytes)
	if err := r.ReadAt(l, got, 0); err != nil {
		t.Errorf("read the live extent at %+v: %v", l, err)
	} else if !bytes.Equal(got, content) {
		t.Errorf("the live extent at %+v was modified", l)
	}

	const maxDiskBytes = 150_000
	if disk := files.SizeOf(d.path, "*"); disk > maxDiskBytes {
		t.Errorf("got %d bytes on disk, want at most %d for one extent", disk, maxDiskBytes)
	}
	if got := d.Usage().Live; got != l.blocks().bytes() {
		t.Errorf("live bytes = %v, want %v", got, l.blocks().bytes())
	}
	if got := d.Usage().Dead; got != 0 {
		t.Errorf("dead bytes = %v, want 0", got)
	}
}

func TestReleaseFreesOnlyReleasedExtents(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	first, second := writeFile(t, d, 2), writeFile(t, d, 3)

	// A repeated release has no effect.
	for range 2 {
		d.Release(append(first, second[0], second[2]))
	}

	// With enough space, only entirely dead files are freed.
	reclaimNow(t, d, false)
	if _, err := os.Stat(d.filePath(first[0].File)); !os.IsNotExist(err) {
		t.Errorf("Stat of the dead file returned %v, want it to be deleted", err)
	}
	if d.Usage().Dead == 0 {
		t.Errorf("got usage %+v, want dead bytes because the second file has no holes yet", d.Usage())
	}

	reclaimNow(t, d, true)
	checkOnlyExtent(t, d, second[1])
}

func TestReopenFreesUnreferencedExtentsAndNeverReusesLocations(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	live, newest := writeFile(t, d, 3)[1], writeFile(t, d, 1)[0]

	for range 2 {
		d = mustOpen(t, d.path)
		if err := d.Retain(live); err != nil {
			t.Fatal(err)
		}
		d.ReleaseUnreferenced()
		reclaimNow(t, d, true)
		checkOnlyExtent(t, d, live)
	}

	// The newest file is empty, but preserves its number until another file exists.
	if next := writeFile(t, d, 1)[0]; next.File <= newest.File {
		t.Errorf("got file %d after file %d, want a higher number", next.File, newest.File)
	}
	reclaimNow(t, d, false)
	if _, err := os.Stat(d.filePath(newest.File)); !os.IsNotExist(err) {
		t.Errorf("empty file was not deleted: %v", err)
	}
}

func TestAppendStartsNewFileAfterFailure(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	a := d.NewAppender(1 << 30)
	defer a.Close()
	sources := []Source{{Parts: [][]byte{content}}}
	before, err := a.Append(sources)
	if err != nil {
		t.Fatal(err)
	}

	a.file.Close()
	if _, err := a.Append(sources); err == nil {
		t.Fatal("append to a closed file succeeded")
	}

	after, err := a.Append(sources)
	if err != nil {
		t.Fatalf("append after the failure: %v", err)
	}
	if after[0].File == before[0].File {
		t.Fatalf("the append extended file %d after a failed write, want a new file", after[0].File)
	}

	d.Release(after)
	reclaimNow(t, d, true)
	checkOnlyExtent(t, d, before[0])
}

func TestAppendToDeletedFileFails(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	a := d.NewAppender(1 << 20)
	sources := []Source{{Parts: [][]byte{content}}}
	defer a.Close()
	locations, err := a.Append(sources)
	if err != nil {
		t.Fatal(err)
	}

	if err := os.Remove(d.filePath(locations[0].File)); err != nil {
		t.Fatal(err)
	}
	if _, err := a.Append(sources); err == nil {
		t.Error("an append to a deleted file succeeded")
	}
}

// expireFullFile returns an Appender and the first extent of a full file that has been released.
func expireFullFile(t *testing.T, d *Dir) (*Appender, Location) {
	t.Helper()
	a := d.NewAppender(1 << 20)
	stale := Source{Parts: [][]byte{bytes.Repeat([]byte("stale"), 1<<18)}}
	t.Cleanup(a.Close)
	locations, err := a.Append([]Source{stale})
	if err != nil {
		t.Fatal(err)
	}
	d.Release(append(writeFile(t, d, 1), locations...))
	return a, locations[0]
}

func TestExpiredFileIsReusedAndErased(t *testing.T) {
	for _, restart := range []bool{false, true} {
		d := mustOpen(t, t.TempDir())
		a, expired := expireFullFile(t, d)
		reclaimNow(t, d, false)

		reused, err := a.Append([]Source{{Parts: [][]byte{content}}})
		if err != nil {
			t.Fatal(err)
		}
		if reused[0].File == expired.File {
			t.Fatalf("restart=%t: the reused file still has number %d, want a new number", restart, expired.File)
		}
		if spare := d.Usage().Spare; spare < 1<<20 {
			t.Fatalf("restart=%t: got %d spare bytes, want at least 1 MiB from the reused file", restart, spare)
		}

		// Neither a repeated release nor the erasure of the stale data may affect the new extent.
		d.Release([]Location{expired})
		a.ReleaseSpare()
		if restart {
			d = mustOpen(t, d.path)
			err = d.Retain(reused[0])
		}
		if err := errors.Join(err, d.Erase(t.Context())); err != nil {
			t.Fatal(err)
		}
		checkOnlyExtent(t, d, reused[0])
	}
}

func TestFileWithReclaimTaskIsNotReused(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	a, _ := expireFullFile(t, d)
	task, _ := d.nextTask(true, nil)

	written, err := a.Append([]Source{{Parts: [][]byte{content}}})
	if err != nil {
		t.Fatal(err)
	}
	if spare := d.Usage().Spare; spare > 0 {
		t.Fatalf("got %d spare bytes, want 0 in a new file", spare)
	}

	if err := d.runTask(t.Context(), task); err != nil {
		t.Fatal(err)
	}

	reclaimNow(t, d, true)
	checkOnlyExtent(t, d, written[0])
}

func TestLargeRangesAreFreedInSteps(t *testing.T) {
	for name, c := range map[string]struct {
		liveExtents int
		erase       bool
	}{
		"deletion": {liveExtents: 0},
		"hole":     {liveExtents: 1},
		"erasure":  {liveExtents: 1, erase: true},
	} {
		d := mustOpen(t, t.TempDir())
		d.IO, d.Pacer = new(iosched.Scheduler), new(iosched.FreePacer)
		extents := writeFile(t, d, 2*iosched.FreeStepBytes/len(content)+2)
		writeFile(t, d, 1) // the newest file is never deleted
		d.Release(extents[c.liveExtents:])

		if !c.erase {
			d.Drain()
			reclaimNow(t, d, false)
		} else if err := d.Erase(t.Context()); err != nil {
			t.Fatal(err)
		}

		if steps := d.IO.Stats().Admitted[iosched.Maintenance]; steps < 3 {
			t.Errorf("%s: got %d steps, want at least 3", name, steps)
		}
		if disk := files.SizeOf(d.path, "*"); disk > 250_000 {
			t.Errorf("%s: got %d bytes on disk, want at most 250,000 for the live extents", name, disk)
		}
	}
}
