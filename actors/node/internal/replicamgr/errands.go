package replicamgr

import "sync"

// errands are what the goroutine that starts and stops replicas is asked to do between two images.
type errands struct {
	mu    sync.Mutex
	queue []func()
	due   chan struct{} // holds a token while there are some
}

func (e *errands) add(f func()) {
	e.mu.Lock()
	e.queue = append(e.queue, f)
	e.mu.Unlock()
	select {
	case e.due <- struct{}{}:
	default:
	}
}

// run does what was asked for. The reconciling goroutine calls it.
func (e *errands) run() {
	e.mu.Lock()
	queue := e.queue
	e.queue = nil
	e.mu.Unlock()
	for _, f := range queue {
		f()
	}
}
