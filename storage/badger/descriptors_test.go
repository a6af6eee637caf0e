package badger

import (
	"bytes"
	"log/slog"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// The test lowers and then restores the file descriptor limit while the store is open.
func TestDiskSpaceZeroWhileDescriptorsLow(t *testing.T) {
	var log bytes.Buffer
	o := testOptions(t, t.TempDir())
	o.Logger = slog.New(slog.NewTextHandler(&log, nil))
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before) }()

	s := mustOpenWith(t, o)
	defer mustClose(t, s)
	initial := s.DiskSpace()
	if initial.Free == 0 {
		t.Fatalf("DiskSpace = %+v, want free space", initial)
	}
	if initial.Total == 0 {
		t.Fatalf("DiskSpace = %+v, want a nonzero total", initial)
	}

	// The reserve is at most a quarter of the limit, so the limit must not depend on the number of
	// descriptors that other tests left open.
	highest := 0
	for highest < 256 {
		var err error
		highest, err = unix.Dup(0)
		if err != nil {
			t.Fatal(err)
		}
		d := highest
		t.Cleanup(func() { _ = unix.Close(d) })
	}
	scarce := before
	scarce.Cur = uint64(highest + 1 + 5)
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &scarce); err != nil {
		t.Fatal(err)
	}

	// The store reports a full disk on every call, but logs the cause only once.
	for range 2 {
		space := s.DiskSpace()
		if space.Free != 0 {
			t.Errorf("DiskSpace with five descriptors left = %+v, want Free 0", space)
		}
		if space.Total == 0 {
			t.Errorf("DiskSpace with five descriptors left = %+v, want a nonzero total", space)
		}
	}
	if n := strings.Count(log.String(), "file descriptors nearly exhausted"); n != 1 {
		t.Errorf("error logged %d times, want 1: %s", n, &log)
	}

	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	if r := s.DiskSpace(); r.Free == 0 {
		t.Errorf("DiskSpace after restoring the limit = %+v, want free space", r)
	}
}
