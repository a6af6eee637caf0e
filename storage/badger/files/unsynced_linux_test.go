//go:build root

package files

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Copying files on tmpfs is unnecessary, and would fail if it is nearly full.
func TestDiscardUnsyncedSkipsTmpfs(t *testing.T) {
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"); err != nil {
		t.Fatalf("mount tmpfs (requires root): %v", err)
	}
	defer unix.Unmount(dir, unix.MNT_DETACH)
	if !isMemoryFS(dir) {
		t.Error("isMemoryFS = false for tmpfs, want true")
	}

	log := filepath.Join(dir, "000001.vlog")
	if err := os.WriteFile(log, bytes.Repeat([]byte{7}, 700<<10), 0o600); err != nil {
		t.Fatal(err)
	}

	if err := DiscardUnsynced(dir); err != nil {
		t.Errorf("DiscardUnsynced on nearly full tmpfs: %v", err)
	}
}
