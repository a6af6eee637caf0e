package status

import (
	"fmt"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/storage"
)

// failureWaits returns the node's unreadable logs, and the failing requests that have no known
// cause.
func (o *Observer) failureWaits() []activeWait {
	unreadable := o.ReplicaMgr.UnreadableLogs()

	explained := make(map[storage.RaftGroupID]bool)
	for _, s := range slices.Concat(unreadable, o.ReplicaMgr.CorruptLogs()) {
		explained[s.RaftGroup] = true
	}
	for _, loss := range o.ReplicaMgr.Lost() {
		explained[loss.RaftGroup] = true
	}

	failing := o.Handlers.PollFailingPartitions(explained)
	return slices.Concat(summarizeFailures(unreadable), summarizeFailures(failing))
}

// summarizeFailures returns one wait for failures of the same kind, or nil if there are none. One
// file or limit can affect thousands of partitions, and is still one problem.
func summarizeFailures(failures []clusterhealth.Condition) []activeWait {
	if len(failures) == 0 {
		return nil
	}

	first := failures[0]
	wait := activeWait{raftGroup: first.RaftGroup, kind: first.Kind, detail: first.Detail}
	if len(failures) > 1 {
		wait.detail += fmt.Sprintf(" (and %d more failures on this node)", len(failures)-1)
	}
	return []activeWait{wait}
}
