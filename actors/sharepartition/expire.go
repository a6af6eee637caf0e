package sharepartition

// arrival is the host time at which a request was enqueued.
type arrival struct{ at int64 }

func (a *arrival) arrivalTime() *arrival { return a }

// sendTimerFired enqueues a timerFired message. As for requests, it reads the time under h.mu, so
// that mailbox order matches timestamp order.
func (h *Host) sendTimerFired(send func(message any)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	send(timerFired{h.now()})
}

// expire processes the deadlines up to a message's arrival time. Using the processing time would
// expire locks whose timely acknowledgements are still queued.
func (p *actor) expire(arrivedAt int64) {
	if !p.isLoaded() || arrivedAt <= p.expiredThrough {
		return
	}
	p.expiredThrough = arrivedAt
	p.wakeWaiters = p.delivery.Expire(arrivedAt) || p.wakeWaiters
	p.traces.onLocksExpired(arrivedAt, &p.group)
}
