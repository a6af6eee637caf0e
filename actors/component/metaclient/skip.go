package metaclient

import (
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ensureIDsSkipped calls next once the metadata cannot allocate an ID that a disk in the cluster
// has already seen. After a full restore, the metadata may be older than another node's disk, and a
// replica that reuses an ID deleted on that disk would never start. The first proposal after a
// restore therefore waits for a command that skips IDs. next receives that command's result.
func (cl *Client) ensureIDsSkipped(propose func(*replica.Command), next func(replica.CommandResult)) {
	if !cl.node.Identity().Rewound || cl.idsSkipped.Load() {
		next(replica.CommandResult{})
		return
	}

	propose(&replica.Command{Command: metadata.SkipIDsCommand(), Done: func(r replica.CommandResult) {
		if r.Failed == nil {
			alreadySkipped := cl.idsSkipped.Swap(true)
			if !alreadySkipped {
				close(cl.skipped)
			}
		}
		next(r)
	}})
}

// IDsSkipped returns a channel that is closed once the metadata has skipped IDs after a full restore.
func (cl *Client) IDsSkipped() <-chan struct{} { return cl.skipped }
