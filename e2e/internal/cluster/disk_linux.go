package cluster

import (
	"fmt"
	"os"
	"syscall"
)

// MountTmpfs mounts a file system of the given size on a stopped node's data directory, until the
// test ends. It requires root.
func (n *Node) MountTmpfs(bytes int64) {
	t := n.c.t
	t.Helper()
	if err := os.MkdirAll(n.Data(), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", n.Data(), "tmpfs", 0, fmt.Sprintf("size=%d,mode=755", bytes)); err != nil {
		t.Fatalf("mount a file system of %d bytes: %v", bytes, err)
	}

	n.AddCleanup(func() {
		if err := syscall.Unmount(n.Data(), syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount the small file system: %v", err)
		}
	})
}
