package world

import (
	"fmt"
	"time"
)

// GivenBack sees that nothing is in flight once every request is answered: what is, was taken and
// forgotten.
func (w *World) GivenBack() {
	for until := w.Now.Plus(maxResponseTime); !w.Over && w.inFlight() != "" && w.Now < until; {
		w.Run(w.Now.Plus(time.Second))
	}
	if open := w.inFlight(); open != "" && !w.Over {
		w.Violate(GivenBack, "%s, though no request is unanswered", open)
	}
}

// inFlight tells what the first node that has something in flight has, empty if none has.
func (w *World) inFlight() string {
	if w.oldestPendingRequest() != nil {
		return "" // clients go on as long as the world does
	}
	for _, m := range w.Up() {
		if m.Process.Node == nil {
			continue
		}
		if open := m.Process.Node.InFlight().Read().Outstanding(); open != "" {
			return fmt.Sprintf("%s has in flight %s", m.Name(), open)
		}
	}
	return ""
}
