package sharepartition

import "github.com/troupe-mq/troupe/protocol/sharestate"

// Unread tells that no member of a group takes records of a partition any more: its actor ends once
// nobody has some that are to be reported on. A group whose members stay would else have an actor
// for whatever one of them ever read.
func (h *Host) Unread(at sharestate.Key) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s := h.seated(at); s != nil {
		s.unread = true
		s.Send(unread{})
	}
}

// vacate ends an actor that is not needed, unless somebody has come since it was told so.
func (h *Host) vacate(p *actor) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := h.seated(p.place.Key)
	if s == nil || s.of != p || !s.unread {
		return
	}
	delete(h.groups[p.place.Group].actors, p.place.Key)
	h.stop(p)
}

// seated is the actor of a place, nil if there is none. The caller holds mu.
func (h *Host) seated(at sharestate.Key) *seat {
	if a := h.groups[at.Group]; a != nil {
		return a.actors[at]
	}
	return nil
}
