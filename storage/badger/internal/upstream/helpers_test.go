//go:build long && linux

// Package upstream contains the reproducers for docs/internals/badger-reports.md. Each test passes
// while its defect exists. The files are attached to the reports, so they must use only Badger's
// public API and import nothing from Troupe.
package upstream

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"
)

// largeValue exceeds the value threshold, so Badger stores it in the value log.
var largeValue = bytes.Repeat([]byte("v"), 8<<10)

// options selects synchronous writes, small files and no background compaction.
func options(dir string) badger.Options {
	return badger.DefaultOptions(dir).
		WithSyncWrites(true).
		WithNumCompactors(0).
		WithMemTableSize(512 << 10).
		WithValueLogFileSize(1 << 20).
		WithValueThreshold(4 << 10).
		WithLoggingLevel(badger.WARNING)
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expectDefect logs an observation, and fails the test unless it shows the defect.
func expectDefect(t *testing.T, present bool, format string, args ...any) {
	t.Helper()
	t.Logf(format, args...)
	if !present {
		t.Fatal("the defect did not reproduce")
	}
}

func open(t testing.TB, opts badger.Options) *badger.DB {
	t.Helper()
	db, err := badger.Open(opts)
	must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	return db
}

func set(db *badger.DB, key string, value []byte) error {
	return db.Update(func(txn *badger.Txn) error { return txn.Set([]byte(key), value) })
}

func get(db *badger.DB, key string) ([]byte, error) {
	txn := db.NewTransaction(false)
	defer txn.Discard()

	item, err := txn.Get([]byte(key))
	if err != nil {
		return nil, err
	}
	return item.ValueCopy(nil)
}

// writeAndClose commits each key separately. It adds one table and one value log file to dir.
func writeAndClose(t *testing.T, dir string, keys ...string) {
	t.Helper()
	db := open(t, options(dir))
	for _, key := range keys {
		must(t, set(db, key, largeValue))
	}
	must(t, db.Close())
}

// corruptEntry flips one bit of a key in a value log or WAL file.
func corruptEntry(t *testing.T, dir, name, key string) {
	t.Helper()
	path := filepath.Join(dir, name)
	data, err := os.ReadFile(path)
	must(t, err)

	data[bytes.Index(data, []byte(key))] ^= 1
	must(t, os.WriteFile(path, data, 0o600))
}

// inChildProcess runs fn with a new directory in another process, and returns the directory. The
// process exits without cleanup. It runs the test from its start, so call this function first.
func inChildProcess(t *testing.T, fn func(dir string)) string {
	t.Helper()
	const variable = "BADGER_REPRODUCER_DIR"
	if dir := os.Getenv(variable); dir != "" {
		fn(dir)
		os.Exit(0)
	}

	dir := t.TempDir()
	child := exec.Command(os.Args[0], "-test.v", "-test.timeout=5m", "-test.run=^"+t.Name()+"$")
	child.Env = append(os.Environ(), variable+"="+dir)
	output, err := child.CombinedOutput()
	t.Logf("child process:\n%s", output)
	must(t, err)
	return dir
}

// descriptor returns the descriptor with which this process has opened a file.
func descriptor(t *testing.T, dir, name string) uint32 {
	t.Helper()
	want, err := os.Stat(filepath.Join(dir, name))
	must(t, err)

	for fd := range uint32(1024) {
		got, err := os.Stat(fmt.Sprintf("/proc/self/fd/%d", fd))
		if err == nil && os.SameFile(got, want) {
			return fd
		}
	}
	t.Fatalf("%s is not open", name)
	return 0
}

// failSyscall makes a system call return EIO whenever its argument at argIndex equals argValue.
// The seccomp filter needs no privileges but is permanent, so use it only within inChildProcess.
func failSyscall(t *testing.T, number, argIndex, argValue uint32) {
	t.Helper()
	const (
		load        = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS
		jumpIfEqual = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	)
	filter := []unix.SockFilter{
		{Code: load, K: 0}, // seccomp_data.nr
		{Code: jumpIfEqual, K: number, Jf: 3},
		{Code: load, K: 16 + 8*argIndex}, // low half of seccomp_data.args[argIndex], little-endian
		{Code: jumpIfEqual, K: argValue, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EIO)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}

	// NO_NEW_PRIVS applies to one thread, which must also install the filter.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	must(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	result, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER,
		unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&program)))
	if result != 0 {
		t.Fatalf("installing the seccomp filter: result %d, %v", int(result), errno)
	}
}
