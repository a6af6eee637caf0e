package objstore

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestWatchdogAbandonsHungCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, resume := &watchdog{}, make(chan struct{})
		call := func() (int, error) { <-resume; return 1, nil }
		limited, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		// The first call hangs until its deadline. The second has no deadline, but must fail too.
		for _, ctx := range []context.Context{limited, t.Context()} {
			if _, err := watch(ctx, w, call); !errors.Is(err, errUnresponsive) {
				t.Errorf("error = %v, want %v", err, errUnresponsive)
			}
		}

		close(resume)
		synctest.Wait()
		n, err := watch(t.Context(), w, call)
		if err != nil {
			t.Errorf("after recovery: got error %v, want none", err)
		}
		if n != 1 {
			t.Errorf("after recovery: got result %d, want 1", n)
		}
	})
}
