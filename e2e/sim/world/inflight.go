package world

import (
	"fmt"
	"time"
)

// CheckResourcesReleased verifies that all in-flight counters reach zero when no request is
// pending.
func (w *World) CheckResourcesReleased() {
	deadline := w.Now.Plus(maxResponseTime)
	for !w.Stopped && w.describeInFlight() != "" && w.Now < deadline {
		w.Run(w.Now.Plus(time.Second))
	}

	if outstanding := w.describeInFlight(); outstanding != "" && !w.Stopped {
		w.ReportViolation(NoResourceLeak, "%s, although no request is pending", outstanding)
	}
}

// describeInFlight describes the first node with nonzero in-flight counters, or returns "".
func (w *World) describeInFlight() string {
	if w.oldestPendingRequest() != nil {
		return "" // clients may still be sending requests
	}

	for _, m := range w.RunningMachines() {
		if m.Process.Node == nil {
			continue
		}
		if outstanding := m.Process.Node.InFlight().Read().Outstanding(); outstanding != "" {
			return fmt.Sprintf("%s has nonzero in-flight counters: %s", m.Name(), outstanding)
		}
	}
	return ""
}
