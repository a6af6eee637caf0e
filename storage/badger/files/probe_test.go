package files

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// Reading a mapping past the end of the file raises SIGBUS, as an unreadable sector does.
func TestRecoverFault(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, make([]byte, 64<<10), 0o600); err != nil {
		t.Fatal(err)
	}

	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	m, err := unix.Mmap(int(f.Fd()), 0, 64<<10, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(m)

	read := func() { touchPages(m) }
	if err := recoverFault(read); err != nil {
		t.Errorf("read intact file: %v", err)
	}

	if err := os.Truncate(path, 16<<10); err != nil {
		t.Fatal(err)
	}
	if err := recoverFault(read); !errors.Is(err, unix.EIO) {
		t.Errorf("read truncated file = %v, want EIO", err)
	}

	// Other panics must propagate.
	defer func() {
		if recover() == nil {
			t.Error("recoverFault swallowed an unrelated panic")
		}
	}()
	_ = recoverFault(func() { panic("another") })
}
