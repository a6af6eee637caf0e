//go:build linux && root

package disks

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
)

// A goroutine that waited for the disk in a page fault would block the garbage collector, and with
// it the whole process.
func TestCommitOnPausedDiskDoesNotStopProcess(t *testing.T) {
	for _, fs := range filesystems {
		t.Run(fs, func(t *testing.T) {
			d := hosts.NewStandaloneDisk(t, fs, 512<<20)
			s, err := badger.Open(storeOptions(filepath.Join(d.Dir, "store"), func(err error) { t.Error(err) }))
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()

			start := storage.Position{Index: 10, Term: 5}
			state := storage.State{RaftGroup: 7, Replica: 1, Start: start, Last: start}
			write := func() error { return s.Write([]storage.Append{nextAppend(&state, 5000)}) }
			if err := write(); err != nil {
				t.Fatal(err)
			}

			// A stopped process could not end the pause itself.
			rescuer := exec.Command("sh", "-c", `timeout 30 cat || ! fsfreeze --unfreeze "$0"`, d.Dir)
			dismiss, err := rescuer.StdinPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := rescuer.Start(); err != nil {
				t.Fatal(err)
			}
			if err := d.Freeze(); err != nil {
				t.Fatal(err)
			}

			written := make(chan error, 1)
			go func() { written <- write() }()
			for len(written) == 0 && !isWaitingForThaw() {
				runtime.Gosched()
			}
			runtime.GC()

			_ = dismiss.Close()
			if err := rescuer.Wait(); err != nil {
				t.Errorf("the process was stopped until the pause ended: %v", err)
			} else if err := d.Thaw(); err != nil {
				t.Fatal(err)
			}
			if err := <-written; err != nil {
				t.Error(err)
			}
		})
	}
}

// isWaitingForThaw reports whether a thread of this process waits for a frozen file system.
func isWaitingForThaw() bool {
	paths, _ := filepath.Glob("/proc/self/task/*/wchan")
	return slices.ContainsFunc(paths, func(path string) bool {
		function, _ := os.ReadFile(path) // The thread may have exited.
		return strings.Contains(string(function), "percpu_rwsem_wait")
	})
}
