package selftest

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// What is written to a disk is bounded by time and by size.
const (
	diskTime  = 3 * time.Second
	syncs     = 500
	syncBytes = 4 << 10
	bulkBytes = 128 << 20
	bulkWrite = 1 << 20
)

// A disk is slow if half its syncs, or a second's writes, are worse than these: every write waits
// for syncs on a majority.
const (
	slowSync = 10 * time.Millisecond
	slowBulk = 50 << 20
	// no disk does it so fast: nothing was synced
	noSync = 5 * time.Microsecond
)

// Disk measures small writes that are synced, and large ones, in a file of its own in a directory.
func Disk(ctx context.Context, dir string) []Result {
	if err := files.Supported(); err != nil {
		return []Result{{"disk", dir, "not tested", err.Error()}}
	}
	f, err := os.CreateTemp(dir, "troupe-self-test-*")
	if err != nil {
		return []Result{failed("disk", dir, err)}
	}
	defer f.Close()
	// without a name nothing is left of it, however this ends
	if err := os.Remove(f.Name()); err != nil {
		return []Result{failed("disk-sync", dir, err)}
	}
	var took []time.Duration
	small := make([]byte, syncBytes)
	for end := time.Now().Add(diskTime); len(took) < syncs && time.Now().Before(end) && ctx.Err() == nil; {
		begin := time.Now()
		if _, err = f.Write(small); err == nil {
			err = f.Sync()
		}
		if err != nil {
			return []Result{failed("disk-sync", dir, err)}
		}
		took = append(took, time.Since(begin))
	}
	if len(took) == 0 {
		return []Result{failed("disk-sync", dir, context.Cause(ctx))}
	}
	sync := judged("disk-sync", dir, took, slowSync)
	if took[len(took)/2] < noSync {
		sync.Result, sync.Measured = "slow", sync.Measured+"; this is memory, or a disk that does not sync: what is acknowledged is lost with the power"
	}
	return []Result{sync, bulk(ctx, f, dir)}
}

// nodes take no more writes when less than this is free, unless their settings say otherwise.
var nodes = diskspace.Watermarks{FreeBytes: 2 << 30, FreePercent: 5}

// roomy reports whether what is written for the test takes nothing that a node there needs.
func roomy(r storage.Room) bool { return r.Free-bulkBytes >= nodes.Mark(r.Total) }

func bulk(ctx context.Context, f *os.File, dir string) Result {
	if !roomy(files.Room(dir)) {
		return Result{"disk-write", dir, "not tested", "the disk is too full: a node there would take no writes"}
	}
	large, written, begin := make([]byte, bulkWrite), 0, time.Now()
	for written < bulkBytes && time.Since(begin) < diskTime && ctx.Err() == nil {
		n, err := f.Write(large)
		if written += n; err != nil {
			return failed("disk-write", dir, err)
		}
	}
	if err := f.Sync(); err != nil {
		return failed("disk-write", dir, err)
	}
	rate := float64(written) / time.Since(begin).Seconds()
	r := Result{"disk-write", dir, "good", fmt.Sprintf("%.0f MiB a second", rate/(1<<20))}
	if rate < slowBulk {
		r.Result = "slow"
	}
	return r
}
