//go:build linux

package hosts

import (
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// namespace is a network namespace kept alive by a dedicated OS thread. Processes started on the
// thread inherit the namespace and, if they set Pdeathsig, exit with the thread.
type namespace struct{ work chan func() }

// newNamespace creates a namespace with only a loopback interface.
func newNamespace() (*namespace, error) {
	n := &namespace{work: make(chan func())}
	ready := make(chan error)
	go n.runThread(ready)
	if err := <-ready; err != nil {
		return nil, err
	}
	return n, nil
}

// runThread creates the namespace and runs submitted functions. It never unlocks its thread, so the
// thread exits with it and no other goroutine enters the namespace. The main thread cannot exit, so
// there it delegates to a new goroutine.
func (n *namespace) runThread(ready chan<- error) {
	runtime.LockOSThread()
	if unix.Gettid() == unix.Getpid() {
		started := make(chan error)
		go n.runThread(started) // on another thread: this one is locked
		ready <- <-started
		runtime.UnlockOSThread()
		return
	}

	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		ready <- fmt.Errorf("create network namespace: %w", err)
		return
	}

	ready <- setInterfaceUp("lo")
	for f := range n.work {
		f()
	}
}

// do runs f on the namespace's thread and waits for it.
func (n *namespace) do(f func() error) (err error) {
	done := make(chan struct{})
	n.work <- func() {
		err = f()
		close(done)
	}
	<-done
	return err
}

// close ends the thread.
func (n *namespace) close() { close(n.work) }
