package status

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
)

// BackgroundWorker is a component whose work can be suspended without failing a request.
type BackgroundWorker interface {
	// SuspendedWork returns the suspended or overdue work, with the reason in Detail. The Observer
	// measures the duration. It must not block.
	SuspendedWork() []clusterhealth.Stall
}

// trackSuspendedWork polls the background workers.
func (o *Observer) trackSuspendedWork(now time.Time) {
	var found []activeWait
	for _, w := range o.Workers {
		for _, s := range w.SuspendedWork() {
			found = append(found, activeWait{raftGroup: s.RaftGroup, phase: s.Phase, detail: s.Detail})
		}
	}
	o.suspended.update(now, found)
}

// suspendedWork returns the work that has been suspended for the stall threshold. Of the partitions
// that share a reason, it returns the first, with their number.
func (o *Observer) suspendedWork() (all []clusterhealth.Stall) {
	reasonOf := func(s clusterhealth.Stall) activeWait { return activeWait{phase: s.Phase, detail: s.Detail} }
	counts := make(map[activeWait]int)
	for _, s := range o.suspended.list() {
		counts[reasonOf(s)]++
		if counts[reasonOf(s)] == 1 {
			all = append(all, s)
		}
	}

	for i, s := range all {
		if n := counts[reasonOf(s)]; n > 1 {
			all[i].Detail += fmt.Sprintf(" (%d partitions)", n)
		}
	}
	return all
}
