//go:build root

package salvage

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/smalldisk"
)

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
