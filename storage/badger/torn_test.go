package badger

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// writeCapture holds a store's files and replica states before and after one write.
type writeCapture struct {
	before, after             map[string][]byte // by file
	statesBefore, statesAfter []storage.State
}

// captureWrite captures a write to two of three replicas.
func captureWrite(t *testing.T) writeCapture {
	t.Helper()
	dir := populatedDir(t)
	s := mustOpen(t, dir)
	write := func() {
		var group []storage.Append
		for _, state := range mustReplicas(t, s)[:2] {
			a := crashAppend(&state)
			a.Checkpoint = nil
			group = append(group, a)
		}
		mustWrite(t, s, group...)
	}

	write() // initialize the files that the captured write will use
	w := writeCapture{before: readStoreFiles(t, s)}
	w.statesBefore = mustReplicas(t, s)

	write()
	w.after = readStoreFiles(t, s)
	w.statesAfter = mustReplicas(t, s)
	mustClose(t, s)
	return w
}

// readStoreFiles returns a crash image of an open store. It first waits for compactions, so that
// the files are consistent.
func readStoreFiles(t *testing.T, s *Store) map[string][]byte {
	t.Helper()
	waitForIdleLSM(t, s)
	dir := s.options.Dir
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := make(map[string][]byte)
	for _, f := range files {
		if all[f.Name()], err = os.ReadFile(filepath.Join(dir, f.Name())); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// tornDir builds a post-write directory in which the selected changed sectors of files with
// extension kind are reverted. FLOOR is also reverted, because it is updated after the write.
func (w writeCapture) tornDir(t *testing.T, kind string, stale func(block int) bool) string {
	t.Helper()
	const sector = 512
	dir := t.TempDir()
	changed := 0
	for _, name := range slices.Sorted(maps.Keys(w.after)) {
		b := bytes.Clone(w.after[name])
		old := w.before[name]
		if name == floorName {
			b = bytes.Clone(old)
		}

		if filepath.Ext(name) == kind {
			for at := 0; at < len(b) && at < len(old); at += sector {
				end := min(at+sector, len(b), len(old))
				if bytes.Equal(b[at:end], old[at:end]) {
					continue
				}
				if stale(changed) {
					copy(b[at:end], old[at:end])
				}
				changed++
			}
		}

		used := bytes.TrimRight(b, "\x00") // keep the file sparse
		if err := errors.Join(os.WriteFile(filepath.Join(dir, name), used, 0o600),
			os.Truncate(filepath.Join(dir, name), int64(len(b)))); err != nil {
			t.Fatal(err)
		}
	}

	if changed < 2 {
		t.Fatalf("the write changed %d blocks of %s: it is too small to be torn", changed, kind)
	}
	return dir
}

// The test truncates the write at, or omits, each sector of the memtable log. The value log is
// intact because it is synced first. The write must be atomic and no replica may become suspect.
func TestTornWriteIsAtomic(t *testing.T) {
	longtest.Require(t)
	w := captureWrite(t)
	applied, dropped := 0, 0

	for block := range 4 {
		for _, stale := range []func(int) bool{
			func(b int) bool { return b >= block }, // truncated at the sector
			func(b int) bool { return b == block }, // only the sector is omitted
		} {
			s := mustOpen(t, w.tornDir(t, ".mem", stale))
			checkNoSuspect(t, s, fmt.Sprint("torn at block ", block))

			states := mustReplicas(t, s)
			switch {
			case slices.Equal(states, w.statesAfter):
				applied++
			case slices.Equal(states, w.statesBefore):
				dropped++
			default:
				t.Fatalf("block %d: %+v, which is neither %+v nor %+v", block, states, w.statesBefore, w.statesAfter)
			}
			checkAllEntries(t, s, states)
			mustClose(t, s)
		}
	}

	if applied == 0 || dropped == 0 {
		t.Errorf("write was applied %d times and dropped %d times, want both outcomes", applied, dropped)
	}
}

// The test simulates a disk that acknowledges a value log sync without persisting all sectors. Each
// replica must have all or none of the write, or be suspect.
func TestTornValueIsDetected(t *testing.T) {
	longtest.Require(t)
	w := captureWrite(t)
	random := rand.New(rand.NewPCG(3, 4))
	found := 0

	for range 12 {
		keep := random.IntN(3)
		s := mustOpen(t, w.tornDir(t, ".vlog", func(int) bool { return random.IntN(3) >= keep }))
		bad := s.SuspectReplicas()
		states := mustReplicas(t, s)

		for _, state := range states {
			at := int(state.Replica) - 1
			if state != w.statesBefore[at] && state != w.statesAfter[at] {
				t.Fatalf("replica %d: %+v, which is neither %+v nor %+v",
					state.Replica, state, w.statesBefore[at], w.statesAfter[at])
			}
		}

		if len(states)+len(bad) != len(w.statesBefore) {
			t.Fatalf("got %d healthy replicas and suspect %v, want %d in total", len(states), bad, len(w.statesBefore))
		}
		for r, err := range bad {
			checkCorrupt(t, fmt.Sprint("suspect replica ", r), err, "")
			if r == 3 {
				t.Fatalf("replica 3 is suspect, although the write did not include it: %v", err)
			}
			found++
		}

		checkAllEntries(t, s, states)
		mustClose(t, s)
	}

	if found == 0 {
		t.Error("no replica was ever suspect: nothing was torn")
	}
}

// checkAllEntries reads and verifies all entries of the given replicas.
func checkAllEntries(t *testing.T, s *Store, states []storage.State) {
	t.Helper()
	for _, state := range states {
		for _, e := range mustRead(t, s, state.Replica, state.Start.Index+1, state.Last.Index+1, 1<<62) {
			// The entries of populate are padded, so only their prefix matches crashEntry.
			if want := crashEntry(state.Replica, e.GetIndex()).Data; !bytes.HasPrefix(e.Data, want) {
				t.Fatalf("entry %d of replica %d %s", e.GetIndex(), state.Replica, describeDifference(e.Data, want))
			}
		}
	}
}
