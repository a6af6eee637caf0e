//go:build unix

package status

import (
	"syscall"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// After quorum loss every partition may stall, and the check runs every second.
func TestStallTrackerScalesLinearly(t *testing.T) {
	longtest.Require(t)
	const many = 200_000 // a quadratic algorithm would take minutes
	found := make([]activeWait, many)
	for i := range found {
		found[i] = activeWait{raftGroup: storage.RaftGroupID(i + 1), phase: clusterhealth.Electing}
	}
	var w stallTracker
	begin := time.Unix(1000, 0)
	w.update(begin, found)
	before := userCPUTime(t)
	for i := range 2 {
		started, _ := w.update(begin.Add(time.Duration(i+1)*time.Hour), found)
		if want := many * (1 - i); len(started) != want {
			t.Errorf("update %d reported %d stalls, want %d", i, len(started), want)
		}
	}
	if used := userCPUTime(t) - before; used > 20*time.Second {
		t.Errorf("used %v of CPU time, want at most 20s", used)
	}
}

// userCPUTime returns the user CPU time of the process, which does not depend on machine load.
func userCPUTime(t *testing.T) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano())
}
