package selftest

import (
	"context"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// The reported clock skew is a lower bound.
func TestClock(t *testing.T) {
	now := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for skew, want := range map[time.Duration]string{
		0:                      "good",
		900 * time.Millisecond: "good",
		time.Second:            "good",
		4 * time.Second:        "failed",
		-4 * time.Second:       "failed",
	} {
		header := http.Header{"Date": {now.Add(skew).Format(http.TimeFormat)}}
		if got := CheckClock("n", now, now.Add(10*time.Millisecond), header); got.Result != want {
			t.Errorf("skew %v: got %+v, want %s", skew, got, want)
		}
	}
	if got := CheckClock("n", now, now, http.Header{}); got.Passed() {
		t.Errorf("missing Date header: got %+v, want failure", got)
	}
}

// CheckDisk leaves no files and fails if the directory is not writable.
func TestDisk(t *testing.T) {
	dir := t.TempDir()
	all := CheckDisk(&dirProbeContext{Context: t.Context(), dir: dir}, dir)
	if len(all) < 2 || slices.ContainsFunc(all, func(r Result) bool { return !r.Passed() }) {
		t.Errorf("%+v", all)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Error(left, err)
	}
	if all := CheckDisk(t.Context(), dir+"/nothing"); len(all) != 1 || all[0].Passed() {
		t.Errorf("%+v", all)
	}
}

func TestDiskNamesUnsupportedFileSystem(t *testing.T) {
	for _, dir := range []string{t.TempDir(), "/dev/shm"} {
		name := files.UnsupportedFileSystem(dir)
		all := CheckDisk(&dirProbeContext{Context: t.Context(), dir: dir}, dir)

		last := all[len(all)-1]
		isNamed := last.Result == "unsupported" && strings.HasPrefix(last.Measured, name) && last.Passed()
		if isNamed != (name != "") {
			t.Errorf("%s has the unsupported file system %q, but the results are %+v", dir, name, all)
		}
		if sync := all[0]; strings.Contains(sync.Measured, "in memory") && sync.Result != "unsupported" {
			t.Errorf("%s: got %+v for an implausibly fast sync, want it to be unsupported", dir, sync)
		}
	}
}

// dirProbeContext lists a directory on every call to Err, and reports cancellation on every tenth
// call.
type dirProbeContext struct {
	context.Context
	dir   string
	seen  []os.DirEntry
	calls int
}

func (c *dirProbeContext) Err() error {
	now, _ := os.ReadDir(c.dir)
	c.seen = append(c.seen, now...)
	if c.calls++; c.calls%10 == 0 {
		return context.Canceled
	}
	return nil
}

// No file is visible during the measurement, so a killed process leaves none.
func TestDiskUsesUnlinkedFile(t *testing.T) {
	l := &dirProbeContext{Context: t.Context(), dir: t.TempDir()}
	if CheckDisk(l, l.dir); len(l.seen) > 0 {
		t.Errorf("%v", l.seen)
	}
}

// The throughput test must not push a node on the same disk below its free space threshold.
func TestDiskPreservesFreeSpace(t *testing.T) {
	for free, want := range map[int64]bool{0: false, 2 << 30: false, 3 << 30: true} {
		if got := hasSpaceForTest(storage.DiskSpace{Free: free, Total: 40 << 30}); got != want {
			t.Errorf("%d MiB free: %t", free>>20, got)
		}
	}
}

// An unresponsive broker fails within brokerTimeout.
func TestMeasureRTTTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		r := measureRTT(t.Context(), "b", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if r.Passed() || time.Since(began) > brokerTimeout {
			t.Errorf("%+v after %v", r, time.Since(began))
		}
	})
}
