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
	for until := w.Now.Plus(maxResponseTime); !w.Over && w.oldestPendingRequest() != nil && w.Now < until; {
		w.Run(w.Now.Plus(time.Second))
	}
	if o := w.oldestPendingRequest(); o != nil && !w.Over {
		w.Violate(Answered, "%s received %s (version %d) at %s and never responded", o.process.Name(), kmsg.NameForKey(o.What.Key()), o.What.GetVersion(), time.Duration(o.Since))
	}
}

// processRequest is a pending request and the process handling it.
type processRequest struct {
	Asked
	process *Process
}

// oldestPendingRequest returns the oldest request without a response, or nil.
func (w *World) oldestPendingRequest() (oldest *processRequest) {
	for _, m := range w.Up() {
		for _, a := range m.Process.Pending {
			if oldest == nil || a.Since < oldest.Since {
				oldest = &processRequest{a, m.Process}
			}
		}
	}
	return oldest
}
