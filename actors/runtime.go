package actors

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync/atomic"
	"time"
)

// Runtime abstracts time, concurrency and blocking. Production uses goroutines and timers; the
// simulator uses a virtual clock. Node code must block only through its Runtime, so that the
// simulator can run the same code.
type Runtime interface {
	Now() time.Time
	// Go runs f concurrently with the caller. f may call Wait.
	Go(f func())
	// After calls f after d, unless the timer is stopped first. f must not call Wait.
	After(d time.Duration, f func()) Timer
	// Wait blocks until it receives from one of at most four channels and returns that channel's
	// index. It returns -1 after the timeout d, which may be Forever. Nil channels are ignored.
	Wait(d time.Duration, signals ...<-chan struct{}) int
	// Timeout is like context.WithTimeout but uses the runtime's clock.
	Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc)
}

// Timer is a callback scheduled by Runtime.After.
type Timer interface {
	// Stop cancels the callback. It returns false if the timer has already fired or been stopped.
	Stop() bool
}

// Forever disables the timeout of Runtime.Wait.
const Forever time.Duration = -1

// Goroutines is the production Runtime, based on goroutines and the system clock.
type Goroutines struct{}

var _ Runtime = Goroutines{}

// Now implements Runtime.
func (Goroutines) Now() time.Time { return time.Now() }

// Go implements Runtime.
func (Goroutines) Go(f func()) { go f() }

// After implements Runtime.
func (Goroutines) After(d time.Duration, f func()) Timer { return time.AfterFunc(d, f) }

// Wait implements Runtime.
func (Goroutines) Wait(d time.Duration, signals ...<-chan struct{}) int {
	if d < 0 {
		return WaitUntil(nil, signals...)
	}

	t := time.NewTimer(d)
	defer t.Stop()
	return WaitUntil(t.C, signals...)
}

// WaitUntil implements Wait for goroutine-based runtimes. It times out when it receives from end.
func WaitUntil(end <-chan time.Time, signals ...<-chan struct{}) int {
	var all [4]<-chan struct{}
	if copy(all[:], signals) < len(signals) {
		panic("actors: Wait supports at most four channels")
	}

	select {
	case <-all[0]:
		return 0
	case <-all[1]:
		return 1
	case <-all[2]:
		return 2
	case <-all[3]:
		return 3
	case <-end:
	}

	select { // prefer a ready channel to the timeout, in case this goroutine was scheduled late
	case <-all[0]:
		return 0
	case <-all[1]:
		return 1
	case <-all[2]:
		return 2
	case <-all[3]:
		return 3
	default:
		return -1
	}
}

// Timeout implements Runtime.
func (Goroutines) Timeout(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(parent, d)
}

// Random returns a number from crypto/rand. Unlike math/rand, the simulator seeds that source.
func Random() uint64 {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return binary.BigEndian.Uint64(b[:])
}

// Every calls f at multiples of d from origin until stop is closed. Missed ticks are coalesced into
// one call. Tasks with a common origin fire together when their periods align, which saves wakeups:
// waking an idle process costs more than most periodic tasks.
func Every(r Runtime, origin time.Time, d time.Duration, stop <-chan struct{}, f func(now time.Time)) {
	for r.Wait(UntilDue(r.Now(), origin, d), stop) < 0 {
		f(r.Now())
	}
}

// UntilDue returns the time from now to the next tick of a schedule that starts at origin and has
// period d.
func UntilDue(now, origin time.Time, d time.Duration) time.Duration {
	d = max(d, time.Millisecond) // the configured interval may be 0
	return d - now.Sub(origin)%d
}

// RunConcurrently runs the functions concurrently and waits for all of them to return.
func RunConcurrently(r Runtime, all ...func()) {
	starters := make([]func(done func()), len(all))
	for i, f := range all {
		starters[i] = func(done func()) {
			r.Go(func() {
				defer done()
				f()
			})
		}
	}
	AwaitAll(r, starters...)
}

// RunInBatches calls do for 0 through n-1 in concurrent batches of the given size, and waits for all
// calls to return.
func RunInBatches(r Runtime, n, size int, do func(i int)) {
	for from := 0; from < n; from += size {
		var tasks []func()
		for i := from; i < min(from+size, n); i++ {
			tasks = append(tasks, func() { do(i) })
		}
		RunConcurrently(r, tasks...)
	}
}

// AwaitAll starts asynchronous operations and waits for them to complete. Each operation must call
// done exactly once.
func AwaitAll(r Runtime, start ...func(done func())) {
	if len(start) == 0 {
		return
	}

	var remaining atomic.Int64
	remaining.Store(int64(len(start)))
	allDone := make(chan struct{})

	for _, f := range start {
		f(func() {
			if remaining.Add(-1) == 0 {
				close(allDone)
			}
		})
	}

	r.Wait(Forever, allDone)
}

// Semaphore is a FIFO binary semaphore. Unlike a mutex, it may be held across Runtime.Wait, because
// waiters block through their Runtime.
type Semaphore chan struct{}

// NewSemaphore returns an available Semaphore.
func NewSemaphore() Semaphore {
	t := make(Semaphore, 1)
	t <- struct{}{}
	return t
}

// AcquireBlocking blocks until the caller holds the semaphore.
func (s Semaphore) AcquireBlocking(r Runtime) { r.Wait(Forever, s) }

// Release releases the semaphore.
func (s Semaphore) Release() { s <- struct{}{} }
