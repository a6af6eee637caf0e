package sharepartition

// arrival is when a request was sent to its actor, by the host's clock.
type arrival struct{ at int64 }

func (a *arrival) stamped() *arrival { return a }

// ring tells an actor that its timer has rung. As for requests the time is taken under mu, so that
// all that came before it is before it in the mailbox.
func (h *Host) ring(send func(message any)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	send(rung{h.now()})
}

// expire takes back what was not reported on until a message came. The time of the turn will not
// do: if that is late, reports that came in time are still waiting.
func (p *actor) expire(came int64) {
	if !p.loaded() || came <= p.expired {
		return
	}
	p.expired = came
	p.wakeWaiters = p.core.Expire(came) || p.wakeWaiters
	p.traces.expired(came, &p.group)
}
