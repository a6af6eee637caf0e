package world

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// maxResponseTime limits the duration of a request after all faults are healed. It exceeds every
// client request and session timeout.
const maxResponseTime = 60 * time.Second

// WaitForResponses runs until no request is pending, and reports a violation on timeout. A request
// without a response leaks memory and blocks its client indefinitely.
func (w *World) WaitForResponses() {
	deadline := w.Now.Plus(maxResponseTime)
	for !w.Stopped && w.oldestPendingRequest() != nil && w.Now < deadline {
		w.Run(w.Now.Plus(time.Second))
	}

	if o := w.oldestPendingRequest(); o != nil && !w.Stopped {
		w.ReportViolation(RequestsComplete, "%s received %s (version %d) at %s and never responded", o.process.Name(),
			kmsg.NameForKey(o.Request.Key()), o.Request.GetVersion(), time.Duration(o.Since))
	}
}

// processRequest is a pending request and the process handling it.
type processRequest struct {
	PendingRequest
	process *Process
}

// oldestPendingRequest returns the oldest request without a response, or nil.
func (w *World) oldestPendingRequest() (oldest *processRequest) {
	for _, m := range w.RunningMachines() {
		for _, a := range m.Process.Pending {
			if oldest == nil || a.Since < oldest.Since {
				oldest = &processRequest{PendingRequest: a, process: m.Process}
			}
		}
	}
	return oldest
}
