package salvage

import (
	"errors"
	"io"
	"io/fs"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/restoremark"
)

func TestDestinationWithoutFreeBlocksPreventsStartup(t *testing.T) {
	f := newFixture(t, false, 2)
	failed := &Plan{to: t.TempDir()}

	// A full ext4 file system rejects a directory, but accepts an empty file.
	err := failed.reserveDestination(func(string, fs.FileMode) error { return unix.ENOSPC })
	if !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	if _, err := startNode(t, failed.to, f.extents); err == nil || !strings.Contains(err.Error(), "has not finished") {
		t.Fatalf("got %v at startup, want an error about the unfinished salvage", err)
	}

	plan, err := NewPlan(Options{Dir: f.closed.write(t), To: failed.to, Progress: io.Discard})
	must(t, err)
	defer plan.Close()
	if missing := f.runSalvaged(t, plan); len(missing) > 0 {
		t.Errorf("%d records are missing after the second attempt", len(missing))
	}
}

// Without its marks, a salvaged copy would dial its original.
func TestSalvageRetainsRestoreRecord(t *testing.T) {
	dir, to := newFixture(t, false, 2).closed.write(t), t.TempDir()
	want := restoremark.Record{Count: 2, MovedAt: 1}
	must(t, restoremark.Write(dir, want))

	plan, err := NewPlan(Options{Dir: dir, To: to, Progress: io.Discard})
	must(t, err)
	defer plan.Close()
	must(t, plan.Write(t.Context()))

	if got, err := restoremark.Read(to); err != nil || !got.Equal(want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}
