package steady

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sys/unix"
)

// measureDiskLimits measures one writer that syncs each MiB. It appends to new files while it
// deletes old files, and then overwrites the remaining files. It also measures the latency of small
// synchronous overwrites.
func (r *runner) measureDiskLimits() {
	const fileMiB, retainedFiles = 128, 8
	dir, err := os.MkdirTemp(filepath.Dir(r.nodes()[0].Data()), "troupe-bench-disk-")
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

	open := func(path string) (*os.File, error) {
		return os.OpenFile(path, os.O_CREATE|os.O_WRONLY|unix.O_DSYNC, 0o600)
	}
	replace := func(path string) (*os.File, error) {
		r.check(os.RemoveAll(path), "delete a file")
		return open(path)
	}

	var files int
	files, r.Values["disk.append"] = measure(replace, retainedFiles)
	_, r.Values["disk.overwrite"] = measure(open, min(files, retainedFiles))

	f, err := open(filepath.Join(dir, "small"))
	r.check(err, "create a file")
	defer f.Close()

	latencies := make([]time.Duration, 200)
	for i := range latencies {
		start := time.Now()
		_, err := f.WriteAt(newRecord(4<<10).Value, 0)
		r.check(err, "measure the disk")
		latencies[i] = time.Since(start)
	}
	r.Values["disk.latency"] = summarizeLatencies(latencies).P50
}
