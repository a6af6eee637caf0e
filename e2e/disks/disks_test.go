//go:build linux && root

package disks

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/wal"
)

// Environment variables that run the test binary as a writer subprocess, with a store directory and
// an entry size in bytes.
const (
	writerDirEnv  = "TROUPE_DISKS_WRITER"
	writerSizeEnv = "TROUPE_DISKS_SIZE"
)

var filesystems = []string{"ext4", "xfs"}

// TestWriter is the subprocess entry point and writes until it fails. It prints the recovered last
// index, then the last index of each acknowledged write.
func TestWriter(t *testing.T) {
	dir := os.Getenv(writerDirEnv)
	if dir == "" {
		t.Skip("runs only as a subprocess of other tests")
	}
	size, _ := strconv.Atoi(os.Getenv(writerSizeEnv))
	o := storeOptions(dir, func(err error) {
		fmt.Fprintln(os.Stderr, "fatal:", err)
		os.Exit(1)
	})
	o.DisableExtents = size != mixedSizes && size != extentSize
	s, err := wal.Open(o)
	if err == nil {
		err = s.WriteNode(storage.Node{NodeID: 1})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "open:", err)
		os.Exit(1)
	}
	state := storage.State{
		RaftGroup: 7,
		Replica:   1,
		Start:     storage.Position{Index: 10, Term: 5},
		Last:      storage.Position{Index: 10, Term: 5},
	}
	if states, _ := s.Replicas(); len(states) == 1 {
		state = states[0]
	}
	for fmt.Println(state.Last.Index); ; {
		if err := s.Write([]storage.Append{nextAppend(&state, size)}); err != nil {
			fmt.Fprintln(os.Stderr, "write:", err)
			os.Exit(1)
		}
		fmt.Println(state.Last.Index)
	}
}

func storeOptions(dir string, fatal func(error)) badger.Options {
	return badger.Options{Dir: dir, Logger: slog.New(slog.DiscardHandler), Fatal: fatal, ExtentFileBytes: 64 << 20}
}

// nextAppend returns a write of four entries and advances state.
func nextAppend(state *storage.State, size int) storage.Append {
	a := storage.Append{}
	for range 4 {
		state.Last.Index++
		a.Entries = append(a.Entries, &raftpb.Entry{
			Index: new(state.Last.Index),
			Term:  new(uint64(5)),
			Data:  entryData(state.Last.Index, size),
		})
	}
	a.State = *state
	return a
}

// mixedSizes selects mostly small writes, with every eleventh write large. Some large writes are
// appended to the WAL, and the largest bypass it (ADR 7).
const mixedSizes = 0

// extentSize selects writes to extent files. Sizes other than extentSize and
// mixedSizes are tested without extent files.
const extentSize = badger.BulkBytes

// sizeAt is the size of an entry.
func sizeAt(index uint64, size int) int {
	switch write := (index + 1) / 4; { // The first write contains entries 11 to 14.
	case size != mixedSizes:
		return size
	case write%33 == 0:
		return 256 << 10
	case write%11 == 0:
		return 63 << 10
	}
	return 300
}

func entryData(index uint64, size int) []byte {
	size = sizeAt(index, size)
	b := make([]byte, size)
	for i := 0; i+8 <= size; i += 8 {
		binary.BigEndian.PutUint64(b[i:], index*0x9e3779b97f4a7c15+uint64(i))
	}
	return b
}

// writerProcess is a subprocess that runs TestWriter.
type writerProcess struct {
	cmd    *exec.Cmd
	acks   *bufio.Scanner
	acked  uint64
	stderr strings.Builder
}

func startWriter(t *testing.T, dir string, size int) *writerProcess {
	t.Helper()
	w := &writerProcess{cmd: exec.Command(os.Args[0], "-test.run=^TestWriter$")}
	w.cmd.Env = append(os.Environ(), writerDirEnv+"="+dir, writerSizeEnv+"="+strconv.Itoa(size))
	w.cmd.Stderr = &w.stderr
	out, err := w.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	w.acks = bufio.NewScanner(out)
	if err := w.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.kill)
	return w
}

// awaitAcks reads the given number of acknowledgements. It returns false if the process exits
// first.
func (w *writerProcess) awaitAcks(writes int) bool {
	for ; writes > 0; writes-- {
		if !w.acks.Scan() {
			return false
		}
		if n, err := strconv.ParseUint(strings.TrimSpace(w.acks.Text()), 10, 64); err == nil {
			w.acked = n
		}
	}
	return true
}

func (w *writerProcess) kill() {
	_ = w.cmd.Process.Kill()
	for w.awaitAcks(1) { // Drain the remaining output.
	}
	_ = w.cmd.Wait()
}

// openAndVerify opens a store, verifies every entry and returns the store and replica state.
func openAndVerify(t *testing.T, dir string, size int) (*wal.Store, storage.State) {
	t.Helper()
	s, err := wal.Open(storeOptions(dir, func(err error) { t.Errorf("fatal: %v", err) }))
	if err != nil {
		t.Fatal(err)
	}
	states, err := s.Replicas()
	if err != nil || len(states) != 1 || len(s.SuspectReplicas()) > 0 {
		t.Fatalf("%d replicas, %v, suspect %v", len(states), err, s.SuspectReplicas())
	}
	for at := states[0].Start.Index + 1; at <= states[0].Last.Index; {
		entries, err := s.Entries(1, at, states[0].Last.Index+1, 1<<20)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			if string(e.Data) != string(entryData(e.GetIndex(), size)) {
				t.Fatalf("entry %d has incorrect data", e.GetIndex())
			}
		}
		at += uint64(len(entries))
	}
	return s, states[0]
}

// A transient write error fails an fsync and terminates the process, but the page cache still
// serves the unwritten data. Every entry that the reopened store reports must survive an immediate
// power loss.
func TestRecoveredEntriesDurableAfterFailedSync(t *testing.T) {
	for _, fs := range filesystems {
		// The sizes cover extent files, the value log and the WAL.
		for size, writes := range map[int]int{300: 4000, 5000: 1500, extentSize: 50, mixedSizes: 300} {
			t.Run(fmt.Sprintf("%s/%d", fs, size), func(t *testing.T) { testFailedSync(t, fs, size, writes) })
		}
	}
}

func testFailedSync(t *testing.T, fs string, size, writes int) {
	d := hosts.NewFailingDisk(t, fs, 320<<20)
	dir := filepath.Join(d.Dir, "store")
	for range 2 {
		w := startWriter(t, dir, size)
		if !w.awaitAcks(writes) { // Write more data than can be flushed before the power loss.
			t.Fatalf("writer exited: %s", &w.stderr)
		}
		if err := errors.Join(d.Trim(), d.FailWrites()); err != nil {
			t.Fatal(err)
		}
		w.awaitAcks(writes) // Writes may still succeed in blocks reused from deleted SSTables.
		w.kill()
		if err := d.AllowWrites(); err != nil {
			t.Fatal(err)
		}
		restarted := startWriter(t, dir, size)
		if !restarted.awaitAcks(1) {
			t.Fatalf("writer exited: %s", &restarted.stderr)
		}
		t.Logf("acknowledged index %d, recovered index %d: %s",
			w.acked, restarted.acked, strings.TrimSpace(w.stderr.String()))
		if restarted.acked < w.acked {
			t.Fatal("acknowledged entries are missing")
		}
		durableIndex := restarted.acked
		powerCycle(t, d, restarted)
		checkDurable(t, dir, size, durableIndex)
	}
}

// disk supports simulated power loss.
type disk interface {
	CutPower() error
	Restore() error
}

// powerCycle cuts power to the disk, kills the writer and restores the disk.
func powerCycle(t *testing.T, d disk, w *writerProcess) {
	t.Helper()
	if err := d.CutPower(); err != nil {
		t.Fatal(err)
	}
	w.kill()
	if err := d.Restore(); err != nil {
		t.Fatal(err)
	}
}

// checkDurable checks that a store is intact and contains all entries through durableIndex.
func checkDurable(t *testing.T, dir string, size int, durableIndex uint64) {
	t.Helper()
	s, state := openAndVerify(t, dir, size)
	if state.Last.Index < durableIndex {
		t.Errorf("got last index %d after power loss, want at least %d", state.Last.Index, durableIndex)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// Acknowledged entries survive repeated power losses during writes.
func TestAcknowledgedEntriesSurvivePowerLoss(t *testing.T) {
	hosts.Require(t)
	for _, fs := range filesystems {
		for _, size := range []int{300, 5000, extentSize, mixedSizes} {
			t.Run(fmt.Sprintf("%s/%d", fs, size), func(t *testing.T) {
				if _, err := exec.LookPath("mkfs." + fs); err != nil {
					t.Fatalf("mkfs.%s is not installed: run ./task setup", fs)
				}
				d := hosts.NewStandaloneDisk(t, fs, 1<<30)
				dir := filepath.Join(d.Dir, "store")
				for round := range 4 {
					w := startWriter(t, dir, size)
					if !w.awaitAcks(30 + 100*round) {
						t.Fatalf("writer exited: %s", &w.stderr)
					}
					acked := w.acked // The file system may report false successes while power is being cut.
					powerCycle(t, d, w)
					checkDurable(t, dir, size, acked)
				}
			})
		}
	}
}

// XFS reserves up to a file's size beyond its end for further appends. That could use up a node's
// disk reserve in one step, and a node that has stopped replicating never closes the file.
func TestExtentFilesOccupyOnlyTheirSize(t *testing.T) {
	const writes = 100

	// A write of four entries and their headers can be allocated, but not yet written.
	const maxExcess = 5 * extentSize

	for _, fs := range filesystems {
		t.Run(fs, func(t *testing.T) {
			dir := filepath.Join(hosts.NewFailingDisk(t, fs, 320<<20).Dir, "store")
			path := filepath.Join(dir, "extents", "00000001.ext")

			w := startWriter(t, dir, extentSize)
			w.awaitAcks(1) // the recovered index precedes the first write
			for range writes {
				if !w.awaitAcks(1) {
					t.Fatalf("writer exited: %s", &w.stderr)
				}

				var stat syscall.Stat_t
				if err := syscall.Stat(path, &stat); err != nil {
					t.Fatal(err)
				}
				if allocated := stat.Blocks * 512; allocated > stat.Size+maxExcess {
					t.Fatalf("an extent file of %d bytes occupies %d bytes", stat.Size, allocated)
				}
			}
		})
	}
}
