package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
)

// component describes a part of the node to its lifecycle. Only name is required.
type component struct {
	name string // identifies the component in goroutine profiles and errors
	rpcs func(*rpc.Registry)
	// run and runAsMember list the component's tasks, each of which must return when the node stops.
	// run starts when the node accepts peer connections, and runAsMember when it has opened its
	// metadata replica.
	run, runAsMember tasks
	close            func() error
}

type tasks []func()

// lifecycle starts a node's components in the order of their registration, and closes them in reverse.
type lifecycle struct {
	nodeCtx    *nodectx.Node
	rpcs       *rpc.Registry
	components []component
	// closeTimeout limits the time to close each component after a panic, which can leave a lock held
	// or a request unanswered. It is 0 if panics are not recovered.
	closeTimeout time.Duration
}

// closeTimeoutAfterPanic is the value of lifecycle.closeTimeout in production.
const closeTimeoutAfterPanic = 2 * time.Second

// register adds a component. The caller must register it as soon as it holds a resource.
func (l *lifecycle) register(c component) {
	l.components = append(l.components, c)
	if c.rpcs != nil {
		c.rpcs(l.rpcs)
	}
}

// start starts the run tasks of all components.
func (l *lifecycle) start() {
	for _, c := range l.components {
		l.startTasks(c.name, c.run)
	}
}

// startAsMember starts the runAsMember tasks of all components.
func (l *lifecycle) startAsMember() {
	for _, c := range l.components {
		l.startTasks(c.name, c.runAsMember)
	}
}

func (l *lifecycle) startTasks(name string, all tasks) {
	for _, task := range all {
		// RunAs reports its only error, a panic.
		l.nodeCtx.StartTask(func() { _ = l.nodeCtx.RunAs(name, withoutError(task)) })
	}
}

// close stops the tasks and closes every component, even if others fail to close. Stopping comes
// first, so that waits for elections end before the client connections close.
func (l *lifecycle) close() error {
	l.nodeCtx.Stop()

	var errs []error
	for _, c := range slices.Backward(l.components) {
		if c.close != nil {
			errs = append(errs, l.closeComponent(c))
		}
	}
	return errors.Join(errs...)
}

// closeComponent closes c. After a panic, it abandons a component that exceeds closeTimeout, so that
// the remaining components release the ports and the data directory.
func (l *lifecycle) closeComponent(c component) error {
	if l.closeTimeout == 0 {
		return c.close()
	}

	var err error
	done := make(chan struct{})
	l.nodeCtx.Go(func() {
		defer close(done)
		err = l.nodeCtx.RunAs(c.name, c.close)
	})

	// A normal shutdown waits without a limit. The timeout starts only once a panic is known, which
	// can be before or during this call.
	if closedFirst := l.nodeCtx.Wait(actors.Forever, done, l.nodeCtx.Panicked) == 0; closedFirst {
		return err
	}
	if closedInTime := l.nodeCtx.Wait(l.closeTimeout, done) == 0; closedInTime {
		return err
	}
	return fmt.Errorf("abandoned %s, which did not stop within %s after a panic", c.name, l.closeTimeout)
}

func withoutError(f func()) func() error {
	return func() error { f(); return nil }
}
