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
		from, add := random.Uint32N(56), random.IntN(2) == 0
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
		if got != want || total != set.bytes() {
			t.Fatalf("after add=%v of %v: got %v and %d bytes, want %v", add, r, set, total, want)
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
	r, got := d.NewReader(), make([]byte, l.Bytes)
	defer r.Close()
	if err := r.ReadAt(l, got, 0); err != nil || !bytes.Equal(got, content) {
		t.Errorf("live extent was modified: %v", err)
	}
	if disk, u := files.SizeOf(d.path, "*"), d.Usage(); disk > 150_000 || u.Live != l.blocks().bytes() || u.Dead != 0 {
		t.Errorf("got %d bytes on disk and usage %+v, want one extent", disk, u)
	}
}

func TestReleaseFreesOnlyReleasedExtents(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	first, second := writeFile(t, d, 2), writeFile(t, d, 3)
	for range 2 {
		d.Release(append(first, second[0], second[2]))
	}
	reclaimNow(t, d, false)
	if _, err := os.Stat(d.filePath(first[0].File)); !os.IsNotExist(err) || d.Usage().Dead == 0 {
		t.Errorf("got %v and %+v, want the first file deleted and no holes in the second", err, d.Usage())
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
	if next := writeFile(t, d, 1)[0]; next.File <= newest.File {
		t.Errorf("got file %d after file %d", next.File, newest.File)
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
	if err != nil || after[0].File == before[0].File {
		t.Fatalf("got %v, %v, want a new file", after, err)
	}
	d.Release(after)
	reclaimNow(t, d, true)
	checkOnlyExtent(t, d, before[0])
}

func TestAppendToDeletedFileFails(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	a, sources := d.NewAppender(1<<20), []Source{{Parts: [][]byte{content}}}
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
	a, stale := d.NewAppender(1<<20), Source{Parts: [][]byte{bytes.Repeat([]byte("stale"), 1<<18)}}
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
		if err != nil || reused[0].File == expired.File || d.Usage().Spare < 1<<20 {
			t.Fatalf("got %v, %v and usage %+v, want a reused file with a new number", reused, err, d.Usage())
		}
		d.Release([]Location{expired})
		if a.ReleaseSpare(); restart {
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
	if err != nil || d.Usage().Spare > 0 {
		t.Fatalf("got %v and usage %+v, want a new file", err, d.Usage())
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
	}{"deletion": {0, false}, "hole": {1, false}, "erasure": {1, true}} {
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

		steps, disk := d.IO.Stats().Admitted[iosched.Maintenance], files.SizeOf(d.path, "*")
		if steps < 3 || disk > 250_000 {
			t.Errorf("%s: %d steps left %d bytes, want at least 3 steps and only live extents", name, steps, disk)
		}
	}
}
