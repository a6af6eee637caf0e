package steady

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// syncDisks flushes the previous cluster's pending writes and deletions.
func syncDisks() { unix.Sync() }

// dropPageCache syncs and empties the kernel page cache. It requires root.
func dropPageCache() error {
	unix.Sync()
	if err := os.WriteFile("/proc/sys/vm/drop_caches", []byte("3"), 0); err != nil {
		return fmt.Errorf("drop page cache (requires root): %w", err)
	}
	return nil
}
