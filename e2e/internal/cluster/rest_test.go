package cluster

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"
)

// TestWhoTurnsInALoopIsFound: this process is not at rest while it goes round, and is afterwards.
func TestWhoTurnsInALoopIsFound(t *testing.T) {
	if _, err := ProcessorTime(os.Getpid()); err != nil {
		t.Skipf("this system does not tell what a process uses: %v", err)
	}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for range 2 { // one of them may have to share its processor
		go func() {
			for ctx.Err() == nil {
			}
		}()
	}
	// A loaded machine may never give this process half a CPU, so scale the measured time.
	scaled := func(pid int) (time.Duration, error) {
		used, err := ProcessorTime(pid)
		return 10 * used, err
	}
	Eventually(t, time.Minute, "it is found", func(context.Context) error {
		if rest(scaled, os.Getpid()) == nil {
			return errors.New("it is taken for one that rests")
		}
		return nil
	})
	stop()
	Eventually(t, time.Minute, "it rests", func(context.Context) error { return rest(scaled, os.Getpid()) })
}

func TestProcessUsingOneCPUIsBusy(t *testing.T) {
	start := time.Now()
	oneCPU := func(int) (time.Duration, error) { return time.Since(start), nil }
	Eventually(t, time.Minute, "process is reported as busy", func(context.Context) error {
		if rest(oneCPU, 1) == nil {
			return errors.New("process is reported as idle")
		}
		return nil
	})
}
