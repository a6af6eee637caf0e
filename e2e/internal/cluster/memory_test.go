package cluster

import (
	"os"
	"path/filepath"
	"testing"
)

// AnonymousMemory returns a plausible size for a live process and fails for an invalid PID.
func TestAnonymousMemory(t *testing.T) {
	if _, err := os.Stat(filepath.Join("/proc", "self", "status")); err != nil {
		t.Skipf("process statistics are unavailable: %v", err)
	}
	n, err := AnonymousMemory(os.Getpid())
	if err != nil || n < 1<<20 {
		t.Errorf("got %d bytes, %v, want at least 1 MiB", n, err)
	}
	if _, err := AnonymousMemory(-1); err == nil {
		t.Error("got no error for a nonexistent process")
	}
}
