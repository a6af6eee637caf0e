package badger

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/syscallfault"
)

// killPoint is a system call during a relocation, before which the child is killed.
type killPoint struct {
	name       string
	call       string
	extension  string // of the call's file
	occurrence int    // counted from the child's announcement of the relocation
}

var relocationKillPoints = []killPoint{
	{name: "copies written but not indexed", call: "msync", extension: ".vlog", occurrence: 1},
	{name: "copies indexed but not acknowledged", call: "msync", extension: ".mem", occurrence: 1},
	{name: "no sparse file deleted", call: "unlink", extension: ".vlog", occurrence: 1},
	{name: "some sparse files deleted", call: "unlink", extension: ".vlog", occurrence: sparseFiles / 2},
}

// The child is killed while it commits relocated values, or deletes the files that contained them.
// A relocation takes milliseconds, so the kill is triggered by its system calls instead of a timer.
func TestKillDuringRelocation(t *testing.T) {
	longtest.Require(t)
	for _, extents := range []bool{false, true} {
		for _, point := range relocationKillPoints {
			t.Run(fmt.Sprintf("extents=%t/%s", extents, point.name), func(t *testing.T) {
				o := testOptions(t, t.TempDir())
				o.DisableExtents = !extents

				t.Setenv(crashRelocateEnv, fmt.Sprint(extents))
				acked := runAndKillRelocation(t, o.Dir, point)
				checkRecoveryFromRelocation(t, o, acked)
			})
		}
	}
}

// runAndKillRelocation kills the child at point, and returns the last acknowledged index. It fails
// the test if the child does not get there.
func runAndKillRelocation(t *testing.T, dir string, point killPoint) (acked uint64) {
	t.Helper()
	child, out := newWriterChild(t, dir)

	relocating := false
	occurrences := 0
	killed := make(chan struct{})
	err := syscallfault.Start(child, func(call syscallfault.Call) unix.Errno {
		if filepath.Base(call.Path) == relocationMarker {
			relocating = true
		}
		matches := call.Name == point.call && filepath.Ext(call.Path) == point.extension
		if !relocating || !matches {
			return 0
		}

		occurrences++
		if occurrences != point.occurrence {
			return 0
		}

		// The child never sees the error, which only prevents the call from racing with the signal.
		close(killed)
		_ = child.Process.Kill()
		return unix.EIO
	})
	if errors.Is(err, syscallfault.ErrUnsupported) {
		t.Skip(err)
	}
	if err != nil {
		t.Fatal(err)
	}

	acked = readAcks(t, child, out, func() {})
	select {
	case <-killed:
	default:
		t.Fatal("the child exited before the kill point")
	}
	return acked
}

func checkRecoveryFromRelocation(t *testing.T, o Options, acked uint64) {
	t.Helper()
	s := mustOpenWith(t, o)
	defer func() { mustClose(t, s) }()

	checkAcked(t, s, acked)
	if !o.DisableExtents && s.Usage().InExtents == 0 {
		t.Error("the child wrote no extents")
	}

	// The kill left two copies of some values. The store must free only the unreferenced copy, and
	// complete the relocation.
	freeAfter(t, s, time.Minute)
	checkErased(t, s)
	if _, err := os.Stat(files.ValueLogPath(o.Dir, sparseFiles)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the last sparse file remains after recovery (error: %v)", err)
	}

	mustClose(t, s)
	s = mustOpenWith(t, o)
	checkAcked(t, s, acked)
}
