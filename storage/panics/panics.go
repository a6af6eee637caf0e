package panics

import (
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
)

// Error is a recovered panic.
type Error struct {
	Component string // name of the component that panicked
	Value     any    // argument of the call to panic
	Stack     []byte // stack of the goroutine that panicked
}

// Error implements error. The message excludes the stack.
func (e *Error) Error() string { return fmt.Sprintf("%s panicked: %v", e.Component, e.Value) }

// Recover passes a panic to fatal. It must be deferred directly. If fatal is nil, the panic
// continues.
func Recover(component string, fatal func(error)) {
	if fatal == nil {
		return
	}

	switch value := recover().(type) {
	case nil:
		// There was no panic.
	case *Error: // forwarded from another goroutine
		fatal(value)
	default:
		fatal(&Error{Component: component, Value: value, Stack: debug.Stack()})
	}
}

// Guard returns a function that calls f and passes any panic to fatal. See Recover.
func Guard(component string, fatal func(error), f func()) func() {
	return func() {
		defer Recover(component, fatal)
		f()
	}
}

// Go runs f in a new goroutine and passes any panic to fatal. See Recover.
func Go(component string, fatal func(error), f func()) { go Guard(component, fatal, f)() }

// Catch returns the result of f, or an *Error if f panics.
func Catch(component string, f func() error) (err error) {
	defer Recover(component, func(cause error) { err = cause })
	return f()
}

// Group is like sync.WaitGroup, but forwards a panic to the goroutine that calls Wait. It is for
// goroutines that perform part of the caller's work.
type Group struct {
	running sync.WaitGroup
	first   atomic.Pointer[error]
}

// Go runs f in a new goroutine.
func (g *Group) Go(f func()) {
	g.running.Go(Guard("goroutine", func(err error) { g.first.CompareAndSwap(nil, &err) }, f))
}

// Wait blocks until all goroutines have exited. If any panicked, it panics with the first *Error.
func (g *Group) Wait() {
	g.running.Wait()
	if err := g.first.Load(); err != nil {
		panic(*err)
	}
}
