package server

import "time"

// Impairment is what becomes of an answer on its way to the client, where a test says so.
type Impairment struct {
	Delay time.Duration // it leaves so much later than it was there
	Lost  error         // why the connection ends in its place; nil: it does not
}

// Impair has something become of the answer. It is called before the request is handled, at most
// once.
func (p *Pending) Impair(i Impairment) { p.impairment = &i }

// impair does so, once the answer is there.
func (p *Pending) impair() {
	if p.impairment.Lost != nil {
		p.response, p.refused = nil, p.impairment.Lost
	}
	if at := time.Now().Add(p.impairment.Delay); at.After(p.heldUntil) {
		p.heldUntil = at
	}
}
