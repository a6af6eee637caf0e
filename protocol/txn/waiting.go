package txn

import "github.com/twmb/franz-go/pkg/kerr"

// Who asks for the next transaction while partitions learn of the end of the one before waits here,
// as that takes some ms, and is not sent away to come again after many more.
const (
	waitMS      = 1000
	mostWaiting = 10_000 // of a partition; others are sent away
)

// waiter is a request that waits for a transaction to be over.
type waiter struct {
	id     string
	until  int64
	run    func(now int64)
	refuse func(*kerr.Error)
	gone   bool // it was run or refused
}

// waiting are those who wait, of a whole partition.
type waiting struct {
	order []*waiter // as they came, which is as their time is up
	by    map[string][]*waiter
}

// wait has a request run when the transaction of an id is over, or told CONCURRENT_TRANSACTIONS if
// that takes long.
func (w *waiting) wait(now int64, id string, run func(now int64), refuse func(*kerr.Error)) {
	if len(w.order) >= mostWaiting {
		refuse(kerr.ConcurrentTransactions)
		return
	}
	if w.by == nil {
		w.by = make(map[string][]*waiter)
	}
	one := &waiter{id: id, until: now + waitMS, run: run, refuse: refuse}
	w.order, w.by[id] = append(w.order, one), append(w.by[id], one)
}

// over runs what waited for the transaction of an id.
func (w *waiting) over(now int64, id string) {
	all := w.by[id]
	delete(w.by, id)
	for _, one := range all {
		if !one.gone {
			one.gone = true
			one.run(now)
		}
	}
	w.tidy()
}

// tidy forgets those at the front that are gone.
func (w *waiting) tidy() {
	for len(w.order) > 0 && w.order[0].gone {
		w.order[0], w.order = nil, w.order[1:]
	}
}

// next is when the first one's time is up, 0 if nobody waits.
func (w *waiting) next() int64 {
	if len(w.order) == 0 {
		return 0
	}
	return w.order[0].until
}

// expire sends those away whose time is up.
func (w *waiting) expire(now int64) {
	for len(w.order) > 0 && w.order[0].until <= now {
		one := w.order[0]
		w.order[0], w.order = nil, w.order[1:]
		if one.gone {
			continue
		}
		if w.by[one.id] = w.by[one.id][1:]; len(w.by[one.id]) == 0 {
			delete(w.by, one.id)
		}
		one.send(kerr.ConcurrentTransactions)
	}
	w.tidy()
}

func (w *waiting) abandon(cause *kerr.Error) {
	order := w.order
	w.order, w.by = nil, nil
	for _, one := range order {
		one.send(cause)
	}
}

func (w *waiting) shift(by int64) {
	for _, one := range w.order {
		one.until += by
	}
}

// send sends a waiter away, if it is there still.
func (w *waiter) send(err *kerr.Error) {
	if !w.gone {
		w.gone = true
		w.refuse(err)
	}
}
