package sharepartition

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
)

// resumeRequested asks an actor to load its state, which has pending dead letters.
type resumeRequested struct{ Settings }

// ResumeDeadLetters writes the pending dead letters of targets, even if no member fetches from them.
// It does not affect a share partition whose state is loaded. settings returns a group's settings.
func (h *Host) ResumeDeadLetters(targets []Target, settings func(group string) Settings) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return
	}

	// Loading fences all earlier actors of a share partition, so only the latest may do it.
	latest := make(map[sharestate.Key]*actor)
	for a := range h.running {
		if other := latest[a.target.Key]; other == nil || other.sequence < a.sequence {
			latest[a.target.Key] = a
		}
	}

	for _, target := range targets {
		resume := resumeRequested{settings(target.Group)}
		if a := latest[target.Key]; a != nil && a.target.Replica == target.Replica {
			a.send(resume)
		} else if handle, err := h.spawnLocked(target); err == nil {
			handle.Send(resume)
			handle.Send(closeRequested{}) // The actor stops once its dead letters are written.
		}
	}
}

func (a *actor) onResumeRequested(m resumeRequested) {
	if a.phase == phaseUnloaded && a.target.Replica.View().Role == replica.Leader {
		a.group = m.Settings
		a.loadStateIfUnloaded()
	}
}
