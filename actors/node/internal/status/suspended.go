package status

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
)

// BackgroundWorker is a component whose work can be suspended without failing a request.
type BackgroundWorker interface {
	// SuspendedWork returns the suspended or overdue work. The Observer measures the duration. It must
	// not block.
	SuspendedWork() []clusterhealth.Suspension
}

// trackSuspendedWork polls the background workers.
func (o *Observer) trackSuspendedWork(now time.Time) {
	var found []activeWait
	for _, w := range o.Workers {
		for _, s := range w.SuspendedWork() {
			found = append(found, activeWait{
				kind: clusterhealth.WorkSuspended, raftGroup: s.RaftGroup, work: s.Work,
				detail: s.Work + ": " + s.Detail,
			})
		}
	}
	o.suspended.update(now, found)
}

// suspendedWork returns the work that has been suspended for the stall threshold. Of the partitions
// that share a reason, it returns the first, with their number.
func (o *Observer) suspendedWork() (all []clusterhealth.Condition) {
	counts := make(map[string]int)
	for _, s := range o.suspended.list() {
		counts[s.Detail]++
		if counts[s.Detail] == 1 {
			all = append(all, s)
		}
	}

	for i, s := range all {
		if n := counts[s.Detail]; n > 1 {
			all[i].Detail += fmt.Sprintf(" (%d partitions)", n)
		}
	}
	return all
}
