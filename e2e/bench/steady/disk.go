package steady

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// measureDiskLimits measures one writer that syncs each MiB. It appends to new files while it
// deletes old files, and then overwrites the remaining files. It also measures the latency of small
// synchronous overwrites.
func (r *runner) measureDiskLimits() {
	const fileMiB, retainedFiles = 128, 8
	dir, err := os.MkdirTemp(diskDir(r.nodes()[0]), "troupe-bench-disk-")
	r.check(err, "create a directory")
	defer os.RemoveAll(dir)

	measure := func(open func(path string) (*os.File, error), ring int) (files int, rate float64) {
		start := time.Now()
		for ; time.Since(start) < r.Window; files++ {
			f, err := open(filepath.Join(dir, strconv.Itoa(files%ring)))
			for i := 0; i < fileMiB && err == nil; i++ {
				_, err = f.Write(newRecord(MiB).Value)
			}
			r.check(errors.Join(err, f.Close()), "measure the disk")
		}
		return files, float64(files*fileMiB) / time.Since(start).Seconds()
	}

	replace := func(path string) (*os.File, error) {
		r.check(os.RemoveAll(path), "delete a file")
		return openSynchronous(path)
	}

	var files int
	files, r.Values["disk.append"] = measure(replace, retainedFiles)
	_, r.Values["disk.overwrite"] = measure(openSynchronous, min(files, retainedFiles))

	syncBlock := r.newBlockWriter(r.nodes()[0])
	latencies := make([]time.Duration, 200)
	for i := range latencies {
		start := time.Now()
		r.check(syncBlock(), "measure the disk")
		latencies[i] = time.Since(start)
	}
	r.Values["disk.latency"] = summarizeLatencies(latencies).P50
}

// diskDir returns a directory on the node's disk, outside its data.
func diskDir(n *cluster.Node) string { return filepath.Dir(n.Data()) }

func openSynchronous(path string) (*os.File, error) {
	return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|unix.O_DSYNC, 0o600)
}

// newBlockWriter returns a function that synchronously overwrites one block on the node's disk. The
// function may be called on any goroutine until the target's cleanup.
func (t *target) newBlockWriter(n *cluster.Node) (syncBlock func() error) {
	f, err := openSynchronous(filepath.Join(diskDir(n), "troupe-bench-block"))
	t.check(err, "create a file")
	t.Cleanup(func() { t.check(errors.Join(f.Close(), os.Remove(f.Name())), "delete a file") })

	syncBlock = func() error {
		_, err := f.WriteAt(newRecord(4<<10).Value, 0)
		return err
	}
	t.check(syncBlock(), "allocate a block") // only this write needs the file system's journal
	return syncBlock
}
