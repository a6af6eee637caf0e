package salvage

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/smalldisk"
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

func TestDestinationWithoutFreeInodesIsRemoved(t *testing.T) {
	source := t.TempDir()
	must(t, os.Mkdir(filepath.Join(source, "store"), 0o750))

	// The root and the new data directory use both inodes.
	disk := smalldisk.Mount(t, 1<<20)
	must(t, unix.Mount("", disk, "", unix.MS_REMOUNT, "nr_inodes=2"))
	to := filepath.Join(disk, "salvaged")

	if _, err := NewPlan(Options{Dir: source, To: to, Progress: io.Discard}); !errors.Is(err, unix.ENOSPC) {
		t.Fatalf("got %v, want ENOSPC", err)
	}
	if _, err := os.Stat(to); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the failed salvage left %s (%v)", to, err)
	}
}
