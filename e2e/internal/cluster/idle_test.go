package cluster

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The idle check fails during a busy loop and passes after the loop stops.
func TestIdleCheckDetectsBusyLoop(t *testing.T) {
	if _, err := CPUTime(os.Getpid()); err != nil {
		t.Skipf("process statistics are unavailable: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 2 { // two loops, in case one shares its CPU
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	// A loaded machine may never give this process half a CPU, so scale the measured time.
	scaled := func(pid int) (time.Duration, error) {
		used, err := CPUTime(pid)
		return 10 * used, err
	}
	polltest.Eventually(t, "detect busy loop", func(context.Context) error {
		if checkProcessesIdle(scaled, os.Getpid()) == nil {
			return errors.New("process is reported as idle")
		}
		return nil
	})
	stop()
	polltest.Eventually(t, "wait for process to become idle", func(context.Context) error {
		return checkProcessesIdle(scaled, os.Getpid())
	})
}

func TestProcessUsingOneCPUIsBusy(t *testing.T) {
	start := time.Now()
	oneCPU := func(int) (time.Duration, error) { return time.Since(start), nil }
	polltest.Eventually(t, "process is reported as busy", func(context.Context) error {
		if checkProcessesIdle(oneCPU, 1) == nil {
			return errors.New("process is reported as idle")
		}
		return nil
	})
}
