package groupcommit

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/storage"
)

// laneStore blocks a write of Raft group 1 or 2 until it receives the result.
type laneStore struct {
	storage.Store
	results [Lanes]chan error
}

func (s *laneStore) Write(a []storage.Append) error { return <-s.results[a[0].State.RaftGroup-1] }

func TestLanesCompleteOrFailInEveryOrder(t *testing.T) {
	broken := errors.New("broken")
	outcomes := []error{nil, storage.ErrInvalidAppend, broken}
	for n := range 2 * 3 * 3 {
		first, results := Lane(n%2), [Lanes]error{outcomes[n/2%3], outcomes[n/6]}
		synctest.Test(t, func(t *testing.T) {
			store := &laneStore{results: [Lanes]chan error{make(chan error, 2), make(chan error, 2)}}
			var got, want []string
			j := New(store, Options{Fatal: func(error) { got = append(got, "fatal") }})
			for l, bytes := range [Lanes]int{100, 1 << 20} {
				w := sizedWrite(l+1, bytes)
				w.Done = func() { got = append(got, fmt.Sprint("done ", l)) }
				w.OnRejected = func(error) { got = append(got, fmt.Sprint("rejected ", l)) }
				j.Write(w)
			}
			j.Write(Write{Done: func() { got = append(got, "barrier") }})
			synctest.Wait()
			for _, l := range []Lane{first, 1 - first} {
				store.results[l] <- results[l]
				store.results[l] <- results[l] // a rejected group is retried
				synctest.Wait()
				switch {
				case isRejection(results[l]):
					want = append(want, fmt.Sprint("rejected ", l))
				case slices.Contains(want, "fatal"):
				case results[l] == broken:
					want = append(want, "fatal")
				default:
					want = append(want, fmt.Sprint("done ", l))
				}
				if l != first && !slices.Contains(want, "fatal") {
					want = append(want, "barrier")
				}
				if !slices.Equal(got, want) {
					t.Errorf("results %v, lane %d first: got %q, want %q", results, first, got, want)
				}
			}
			j.Close()
		})
	}
}

// reclaimingStore discards writes, and blocks Reclaim between two receives from steps.
type reclaimingStore struct {
	storage.Store
	steps chan struct{}
}

func (reclaimingStore) Write([]storage.Append) error { return nil }

func (s reclaimingStore) Reclaim() (bool, error) {
	s.steps <- struct{}{}
	s.steps <- struct{}{}
	return false, nil
}

func TestSmallWriteDoesNotWaitForCleanup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := reclaimingStore{steps: make(chan struct{})}
		j := New(store, Options{Fatal: noFatal(t)})
		<-store.steps
		var done atomic.Bool
		w := sizedWrite(1, 100)
		w.Done = func() { done.Store(true) }
		j.Write(w)
		synctest.Wait()
		if !done.Load() {
			t.Error("the write waits for the cleanup")
		}
		for range 3 { // the write causes another cleanup
			<-store.steps
		}
		j.Close()
	})
}
