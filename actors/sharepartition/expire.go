package sharepartition

// arrival is the host time at which a request was enqueued.
type arrival struct{ at int64 }

func (a *arrival) arrivalTime() *arrival { return a }

// sendTimerFired enqueues a timerFired message. As for requests, it reads the time under h.mu, so
// that mailbox order matches timestamp order.
func (h *Host) sendTimerFired(send func(message any)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	send(timerFired{at: h.now()})
}

// expire processes the deadlines up to a message's arrival time. Using the processing time would
// expire locks whose timely acknowledgements are still queued.
func (a *actor) expire(arrivedAt int64) {
	if !a.isLoaded() || arrivedAt <= a.expiredThrough {
		return
	}

	a.expiredThrough = arrivedAt
	if a.delivery.Expire(arrivedAt) {
		a.wakeWaiters = true
	}
	a.traces.onLocksExpired(arrivedAt, &a.group)
}
