package sharepartition

import "github.com/troupe-mq/troupe/protocol/coordination/sharestate"

// MarkUnused records that no member fetches from a share partition. Its actor stops once no records
// are locked. Otherwise a long-lived group would retain an actor for every partition that it ever
// read.
func (h *Host) MarkUnused(key sharestate.Key) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if handle := h.lookupLocked(key); handle != nil {
		handle.unused = true
		handle.Send(partitionUnused{})
	}
}

// stopIfStillUnused stops p unless a member has used it since it was marked unused.
func (h *Host) stopIfStillUnused(p *actor) {
	h.mu.Lock()
	defer h.mu.Unlock()

	handle := h.lookupLocked(p.target.Key)
	if handle == nil || handle.actor != p || !handle.unused {
		return
	}

	delete(h.groups[p.target.Group].actors, p.target.Key)
	h.stopLocked(p)
}

// lookupLocked returns the actor for key, or nil. The caller must hold h.mu.
func (h *Host) lookupLocked(key sharestate.Key) *actorHandle {
	if local := h.groups[key.Group]; local != nil {
		return local.actors[key]
	}
	return nil
}
