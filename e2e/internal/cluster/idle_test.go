package cluster

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"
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
	Eventually(t, time.Minute, "detect busy loop", func(context.Context) error {
		if checkProcessesIdle(os.Getpid()) == nil {
			return errors.New("process is reported as idle")
		}
		return nil
	})
	stop()
	Eventually(t, time.Minute, "wait for process to become idle", func(context.Context) error { return checkProcessesIdle(os.Getpid()) })
}
