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
	Eventually(t, time.Minute, "it is found", func(context.Context) error {
		if rest(os.Getpid()) == nil {
			return errors.New("it is taken for one that rests")
		}
		return nil
	})
	stop()
	Eventually(t, time.Minute, "it rests", func(context.Context) error { return rest(os.Getpid()) })
}
