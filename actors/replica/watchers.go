package replica

import "sync"

// Watchers wakes the fetches that wait for a change. The zero value is ready to use.
type Watchers struct {
	mu  sync.Mutex
	all map[*func()]struct{}
}

// Watch calls wake at every notification until cancel is called. wake must be cheap and must not
// block; it may be called once more while cancel runs.
func (w *Watchers) Watch(wake func()) (cancel func()) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if w.all == nil {
		w.all = make(map[*func()]struct{})
	}
	w.all[&wake] = struct{}{}
	return func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(w.all, &wake)
	}
}

// NotifyWatchers wakes all watchers.
func (w *Watchers) NotifyWatchers() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wake := range w.all {
		(*wake)()
	}
}
