package server

import "time"

// Impairment is a fault that a test injects into the delivery of a response.
type Impairment struct {
	Delay time.Duration // delay between resolving and sending the response
	Lost  error         // if set, the connection closes with this cause instead of responding
}

// Impair injects a fault into the response. Call it at most once, before the request is handled.
func (p *Pending) Impair(i Impairment) { p.impairment = &i }

// applyImpairment applies the injected fault when the response is resolved.
func (p *Pending) applyImpairment() {
	if p.impairment.Lost != nil {
		p.response = nil
		p.rejectErr = p.impairment.Lost
	}
	if at := time.Now().Add(p.impairment.Delay); at.After(p.heldUntil) {
		p.heldUntil = at
	}
}
