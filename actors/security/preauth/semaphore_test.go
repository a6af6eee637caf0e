package preauth

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func host(n int) netip.Addr { return netip.AddrFrom4([4]byte{192, 0, 2, byte(n)}) }

// A busy address delays another address by only one slot.
func TestFairSemaphoreRoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := NewFairSemaphore(1)
		slots.Acquire(host(1), nil)
		var all sync.WaitGroup
		var order []int
		for waiter, from := range []int{1, 1, 1, 1, 2, 2, 3} {
			all.Go(func() {
				slots.Acquire(host(from), nil)
				defer slots.Release()
				order = append(order, waiter)
			})
			synctest.Wait()
		}
		slots.Release()
		all.Wait()
		if want := []int{0, 4, 6, 1, 5, 2, 3}; !slices.Equal(order, want) {
			t.Errorf("got order %v, want %v", order, want)
		}
	})
}

// Logins in progress precede new logins, but cannot block them.
func TestFairSemaphorePrefersLoginsInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots := NewFairSemaphore(0)
		var all sync.WaitGroup
		var order string
		for range 2 {
			all.Go(func() {
				slots.acquireFirst(host(1), nil, nil)
				defer slots.Release()
				order += "N"
			})
		}
		for range maxConsecutiveSteps + 2 {
			all.Go(func() {
				slots.Acquire(host(2), nil)
				defer slots.Release()
				order += "p"
			})
		}
		synctest.Wait()

		slots.Release()
		all.Wait()

		if want := strings.Repeat("p", maxConsecutiveSteps) + "NppN"; order != want {
			t.Errorf("got order %s, want %s (N: new login, p: login in progress)", order, want)
		}
	})
}

// A canceled waiter leaves the queue without a slot.
func TestFairSemaphoreCancel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slots, cancel, acquired := NewFairSemaphore(1), make(chan struct{}), make(chan bool)
		slots.Acquire(host(1), nil)
		go func() { acquired <- slots.Acquire(host(2), cancel) }()
		synctest.Wait()
		close(cancel)
		if <-acquired {
			t.Error("canceled Acquire = true, want false")
		}
		slots.Release()
		slots.Acquire(host(3), nil)
	})
}

// Concurrent acquisition, cancellation and release neither exceed the limit nor leak slots.
func TestFairSemaphoreConcurrent(t *testing.T) {
	const limit = 3
	slots := NewFairSemaphore(limit)
	var all sync.WaitGroup
	var holders atomic.Int32
	for waiter := range 64 {
		all.Go(func() {
			for range 200 {
				cancel := make(chan struct{})
				go close(cancel)
				if !slots.Acquire(host(waiter%5), cancel) {
					continue
				}
				if n := holders.Add(1); n > limit {
					t.Errorf("got %d holders, want at most %d", n, limit)
				}
				<-cancel
				holders.Add(-1)
				slots.Release()
			}
		})
	}
	all.Wait()
	if slots.free != limit || !slots.inProgress.isEmpty() || len(slots.inProgress.sources) > 0 {
		t.Errorf("got %d free slots, %d rotation entries and %d queues; want 3, 0, 0",
			slots.free, slots.inProgress.rotation.Len(), len(slots.inProgress.sources))
	}
}
