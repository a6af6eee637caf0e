package nodectx

import (
	"context"
	"errors"
	"runtime/pprof"
	"strconv"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/storage/panics"
)

// CommandTimeout is the timeout for metadata commands that the node issues itself. Callers retry on
// failure.
const CommandTimeout = 5 * time.Second

// ErrStopping is returned for requests that arrive during shutdown.
var ErrStopping = errors.New("this node is stopping")

// guardedRuntime passes the panics of goroutines and timers to onPanic.
type guardedRuntime struct {
	actors.Runtime
	onPanic func(error)
}

func (r guardedRuntime) Go(f func()) { r.Runtime.Go(panics.Guard("goroutine", r.onPanic, f)) }

func (r guardedRuntime) After(d time.Duration, f func()) actors.Timer {
	return r.Runtime.After(d, panics.Guard("timer", r.onPanic, f))
}

// StartTask runs f in a goroutine tracked by WaitForTasks. It returns false, without running f,
// once WaitForTasks has been called. A panic in f stops the node.
func (n *Node) StartTask(f func()) bool {
	return n.tasks.run(n.Runtime, panics.Guard("task", n.onPanic, f))
}

// RunAs calls f on behalf of a component. It labels the goroutine, and those that f starts, for
// profiles. A panic in f stops the node and is returned as an error.
func (n *Node) RunAs(component string, f func() error) (err error) {
	if n.onPanic != nil {
		defer panics.Recover(component, func(cause error) {
			err = cause
			n.onPanic(cause)
		})
	}

	labels := pprof.Labels("node", strconv.Itoa(int(n.ID)), "component", component)
	pprof.Do(n.Context, labels, func(context.Context) { err = f() })
	return err
}

// Every calls f at interval d until the node stops. Ticks are aligned to StartTime, so tasks with
// the same interval wake together.
func (n *Node) Every(d time.Duration, f func(now time.Time)) {
	actors.Every(n.Runtime, n.StartTime, d, n.Stopping, f)
}

// Sleep blocks for d or until the node stops.
func (n *Node) Sleep(d time.Duration) { n.Wait(d, n.Stopping) }

// WaitUntil blocks until ok returns true or ctx is done. It reevaluates ok each time s fires.
func (n *Node) WaitUntil(ctx context.Context, s *Signal, ok func() bool) error {
	for {
		// Subscribe before evaluating ok, or a change in between would be missed.
		next := s.Changed()
		if ok() {
			return nil
		}
		if n.Wait(actors.Forever, next, ctx.Done()) == 1 {
			return ctx.Err()
		}
	}
}

// FatalUnlessStopping calls ReportFatal with an unrecoverable error, unless shutdown has already
// begun.
func (n *Node) FatalUnlessStopping(err error) {
	if !n.Stopped() {
		n.ReportFatal(err)
	}
}

// ReportFatal reports that the node can no longer uphold its guarantees. Options.Fatal may exit the
// process. If it returns, ReportFatal closes Failed and stops the node.
func (n *Node) ReportFatal(err error) {
	if errors.As(err, new(*panics.Error)) {
		n.markPanicked()
	}
	n.fatal(err)
	n.markFailed()
}

// Stopped reports whether the node has begun to stop.
func (n *Node) Stopped() bool {
	select {
	case <-n.Stopping:
		return true
	default:
		return false
	}
}

// Stop signals all tasks to exit. It does not wait for them.
func (n *Node) Stop() { n.stop() }

// WaitForTasks rejects new tasks and blocks until all tasks started by StartTask have exited.
func (n *Node) WaitForTasks() { n.tasks.closeAndWait() }

// taskGroup tracks the node's goroutines, so that shutdown closes shared resources only after they
// exit.
type taskGroup struct {
	mu     sync.Mutex
	closed bool // new tasks are rejected
	wg     sync.WaitGroup
}

// run starts f in a goroutine. It returns false if the group is closed.
func (t *taskGroup) run(r actors.Runtime, f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.closed {
		return false
	}

	t.wg.Add(1)
	r.Go(func() {
		defer t.wg.Done()
		f()
	})
	return true
}

// closeAndWait closes the group and waits for all tasks to exit.
func (t *taskGroup) closeAndWait() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.wg.Wait()
}
