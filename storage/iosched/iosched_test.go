package iosched

import (
	"errors"
	"io"
	"slices"
	"testing"
	"testing/synctest"
)

// saturate acquires all requests of an idle scheduler.
func saturate(s *Scheduler) (grants []Grant) {
	for range Depth {
		grants = append(grants, s.Acquire(Fetch, 1))
	}
	return grants
}

func TestDepthLimitsOperationsBySize(t *testing.T) {
	for _, test := range []struct {
		name        string
		bytes       int
		wantRunning int
	}{
		{name: "empty", bytes: 0, wantRunning: 8},
		{name: "one request", bytes: RequestBytes, wantRunning: 8},
		{name: "two requests", bytes: RequestBytes + 1, wantRunning: 4},
		{name: "largest size", bytes: MaxBytes, wantRunning: 2},
		{name: "oversized", bytes: 64 * MaxBytes, wantRunning: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			const callers = 20
			s, complete := new(Scheduler), make(chan error)
			for range callers {
				go s.Do(Copy, test.bytes, func() error { return <-complete })
			}

			// Complete the operations one at a time.
			for remaining := callers; remaining > 0; remaining-- {
				synctest.Wait()
				if got, want := remaining-s.Stats().Waiting, min(test.wantRunning, remaining); got != want {
					t.Errorf("%s: %d of %d operations run, want %d", test.name, got, remaining, want)
				}
				complete <- io.EOF
			}

			synctest.Wait()
			if got := s.Stats().Outstanding; got != 0 {
				t.Errorf("%s: %d requests are outstanding on an idle scheduler, want 0", test.name, got)
			}
		})
	}
}

func TestClassesAreServedRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(Scheduler)
		grants := saturate(s)
		var order []int
		for i, class := range []Class{Fetch, Fetch, Fetch, Maintenance, Maintenance, Copy} {
			go s.Do(class, 1, func() error {
				order = append(order, i)
				return nil
			})
			synctest.Wait()
		}

		grants[0].Release()
		synctest.Wait()

		if want := []int{0, 5, 3, 1, 4, 2}; !slices.Equal(order, want) {
			t.Errorf("order = %v, want %v", order, want)
		}
	})
}

func TestLargeOperationIsNotOvertaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := new(Scheduler)
		grants := saturate(s)
		go s.Acquire(Maintenance, MaxBytes)
		synctest.Wait()

		// One free request suffices for a small operation, but the large one arrived first.
		grants[0].Release()
		go s.Acquire(Fetch, 1)
		synctest.Wait()
		if _, ok := s.TryAcquire(Fetch, 1); ok {
			t.Error("TryAcquire overtook a waiting caller")
		}

		// The large operation starts when enough requests are free, and then the small one.
		for i, want := range []int{2, 2, 1, 0} {
			grants[i+1].Release()
			if got := s.Stats().Waiting; got != want {
				t.Errorf("%d callers wait after %d releases, want %d", got, i+2, want)
			}
		}
	})
}

func TestForegroundAndNilSchedulerNeverWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		full := new(Scheduler)
		saturate(full)

		for class, s := range map[Class]*Scheduler{Foreground: full, Fetch: nil} {
			if err := s.Do(class, MaxBytes, func() error { return io.EOF }); !errors.Is(err, io.EOF) {
				t.Errorf("Do returned %v, want the operation's error", err)
			}
		}

		if _, ok := full.TryAcquire(Foreground, 1); ok {
			t.Error("optional foreground I/O exceeded the depth")
		}
	})
}
