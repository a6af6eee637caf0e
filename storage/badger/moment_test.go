package badger

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// TestADirectoryThatCannotBeReadIsNoDamage reads a store whose directory cannot be read at that
// moment: nothing is said about its replicas.
func TestADirectoryThatCannotBeReadIsNoDamage(t *testing.T) {
	s := opened(t, t.TempDir())
	defer closed(t, s)
	written(t, s, newRetained(1, 100, 2000).next(5))
	dir := s.options.Dir
	s.options.Dir = filepath.Join(dir, "missing")
	if err := s.load(); err == nil {
		t.Errorf("it could be read, and is suspect: %v", s.SuspectReplicas())
	}
	s.options.Dir = dir
	if err := s.load(); err != nil || len(s.SuspectReplicas()) > 0 {
		t.Errorf("%v, suspect: %v", err, s.SuspectReplicas())
	}
}

// TestNoDescriptorsAreNoDamage looks at the files of a store while the process can open none: what
// is there is not taken for damaged, nor for a new disk.
func TestNoDescriptorsAreNoDamage(t *testing.T) {
	dir := t.TempDir()
	s := opened(t, dir)
	l := newRetained(1, 1<<40, 100)
	written(t, s, l.next(100))
	if err := s.WriteNode(storage.Node{NodeID: 7}); err != nil {
		t.Fatal(err)
	}
	closed(t, s)
	table := files.Newest(dir, "*.sst") // not the first, if a compactor came before the end
	if _, err := checkTable(table); err != nil {
		t.Fatal(err)
	}
	withoutDescriptors(t, func() {
		if _, err := checkTables(dir, []uint64{uint64(files.Number(table))}); err == nil || errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("a table: %v", err)
		}
		if _, err := readIdentity(dir); !errors.Is(err, errTransient) {
			t.Errorf("the node's record: %v", err)
		}
	})
}

// withoutDescriptors does something while the process has no descriptors left.
func withoutDescriptors(t *testing.T, do func()) {
	t.Helper()
	var before syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
	next, err := os.Open(os.DevNull) // has the smallest number that is free
	if err != nil {
		t.Fatal(err)
	}
	few := before
	few.Cur = uint64(next.Fd())
	if err := errors.Join(next.Close(), syscall.Setrlimit(syscall.RLIMIT_NOFILE, &few)); err != nil {
		t.Fatal(err)
	}
	do()
	if err := syscall.Setrlimit(syscall.RLIMIT_NOFILE, &before); err != nil {
		t.Fatal(err)
	}
}

// TestWhatMayNotBeReadIsNoDamage: who changed a file's owner is told, and loses nothing.
func TestWhatMayNotBeReadIsNoDamage(t *testing.T) {
	for _, why := range []error{syscall.EACCES, syscall.EPERM} {
		err := fileReadError("000001.vlog", &os.PathError{Op: "open", Path: "000001.vlog", Err: why})
		if !errors.Is(err, errTransient) || errors.Is(err, storage.ErrCorrupt) {
			t.Error(err)
		}
	}
}
