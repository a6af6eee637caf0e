package selftest

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// Duration and size limits of the disk tests.
const (
	maxDiskTestDuration = 3 * time.Second
	maxSyncs            = 500
	syncBytes           = 4 << 10
	bulkBytes           = 128 << 20
	bulkWrite           = 1 << 20
)

// Thresholds for reporting a slow disk. Sync latency matters because every write waits for a sync
// on a majority of replicas.
const (
	maxMedianSyncLatency   = 10 * time.Millisecond
	minWriteBytesPerSecond = 50 << 20
	// A faster sync cannot have reached stable storage.
	minPlausibleSyncLatency = 5 * time.Microsecond
)

// CheckDisk measures sync latency and write throughput using a temporary file in dir. It adds a
// result if the file system is unsupported.
func CheckDisk(ctx context.Context, dir string) []Result {
	if err := files.CheckPlatform(); err != nil {
		return []Result{{Test: "disk", Subject: dir, Result: "not tested", Measured: err.Error()}}
	}

	f, err := os.CreateTemp(dir, "troupe-self-test-*")
	if err != nil {
		return []Result{failedResult("disk", dir, err)}
	}
	defer f.Close()

	// Unlink the file now so that it is removed even if the process is killed.
	if err := os.Remove(f.Name()); err != nil {
		return []Result{failedResult("disk-sync", dir, err)}
	}

	var latencies []time.Duration
	small := make([]byte, syncBytes)
	deadline := time.Now().Add(maxDiskTestDuration)
	for len(latencies) < maxSyncs && time.Now().Before(deadline) && ctx.Err() == nil {
		begin := time.Now()
		if _, err = f.Write(small); err == nil {
			err = f.Sync()
		}
		if err != nil {
			return []Result{failedResult("disk-sync", dir, err)}
		}
		latencies = append(latencies, time.Since(begin))
	}
	if len(latencies) == 0 {
		return []Result{failedResult("disk-sync", dir, context.Cause(ctx))}
	}

	sync := latencyResult("disk-sync", dir, latencies, maxMedianSyncLatency)
	median := latencies[len(latencies)/2] // latencyResult has sorted them.
	if median < minPlausibleSyncLatency {
		sync.Result = "unsupported"
		sync.Measured += "; the storage appears to be in memory or to ignore fsync, so a power failure would " +
			"lose acknowledged writes"
	}

	all := []Result{sync, measureWriteThroughput(ctx, f, dir)}
	if name := files.UnsupportedFileSystem(dir); name != "" {
		all = append(all, Result{
			Test: "file-system", Subject: dir, Result: "unsupported",
			Measured: fmt.Sprintf("%s; only %s are supported for production", name, storage.SupportedFileSystems),
		})
	}
	return all
}

// defaultWatermarks are the default free space thresholds below which a node rejects writes.
var defaultWatermarks = diskspace.Watermarks{
	FreeBytes: startup.DefaultMinFreeBytes, FreePercent: startup.DefaultMinFreePercent,
}

// hasSpaceForTest reports whether free space would stay above the default watermark during the
// throughput test.
func hasSpaceForTest(r storage.DiskSpace) bool {
	return r.Free-bulkBytes >= defaultWatermarks.LowThreshold(r.Total)
}

func measureWriteThroughput(ctx context.Context, f *os.File, dir string) Result {
	if !hasSpaceForTest(files.DiskSpace(dir)) {
		return Result{
			Test: "disk-write", Subject: dir, Result: "not tested",
			Measured: "insufficient free space: the test could cause a node on this disk to reject writes",
		}
	}

	large := make([]byte, bulkWrite)
	written := 0
	begin := time.Now()
	for written < bulkBytes && time.Since(begin) < maxDiskTestDuration && ctx.Err() == nil {
		n, err := f.Write(large)
		written += n
		if err != nil {
			return failedResult("disk-write", dir, err)
		}
	}
	if err := f.Sync(); err != nil {
		return failedResult("disk-write", dir, err)
	}

	rate := float64(written) / time.Since(begin).Seconds()
	r := Result{Test: "disk-write", Subject: dir, Result: "good", Measured: fmt.Sprintf("%.0f MiB/s", rate/(1<<20))}
	if rate < minWriteBytesPerSecond {
		r.Result = "slow"
	}
	return r
}
