package controller

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// afterSkip calls next once the metadata gives out no id that a disk of this cluster may know.
// After all disks were restored it may do so, if it was saved before another node's disk: a replica
// under an id that was used and deleted there would never start. So the first command that this
// node proposes as a leader then waits for one that skips ids; next is told if that failed.
func (o *Controller) afterSkip(propose func(*replica.Command), next func(replica.CommandResult)) {
	if !o.nodeCtx.Identity().Rewound || o.idsSkipped.Load() {
		next(replica.CommandResult{})
		return
	}
	propose(&replica.Command{Command: metadata.Skip(), Done: func(r replica.CommandResult) {
		if r.Failed == nil && !o.idsSkipped.Swap(true) {
			o.nodeCtx.StartTask(o.OnIDsSkipped)
		}
		next(r)
	}})
}
