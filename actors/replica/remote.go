package replica

import (
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/partition"
)

// PlanTiering requests that the leader evaluate the topic's tiered storage policy.
type PlanTiering struct {
	Policy partition.TierPolicy
	Now    int64 // Unix milliseconds
	// Done is called exactly once. It must not block.
	Done func(partition.TierPlan, *protocol.Error)
}

func (t *PlanTiering) stage(c *partitionHandler) { t.Done(c.machine.PlanTiering(t.Policy, t.Now), nil) }

func (t *PlanTiering) reject(cause *protocol.Error) { t.Done(partition.TierPlan{}, cause) }

// OnUndelivered implements actors.Request.
func (t *PlanTiering) OnUndelivered() { t.reject(notLeader(0)) }

// UpdateRemote requests that the leader replicate a change to the remote log.
type UpdateRemote struct {
	Update partition.RemoteUpdate
	// Epoch must be the current leader epoch, or -1 to accept any. To add an object, it must be the
	// epoch in the object's name, because later leaders delete unreferenced objects.
	Epoch int32
	// Done is called exactly once, when the view reflects the update or this leader can no longer
	// apply it. It must not block.
	Done func(*protocol.Error)
}

func (r *UpdateRemote) stage(c *partitionHandler) {
	if r.Epoch >= 0 && r.Epoch != c.epoch {
		r.reject(notLeader(0))
		return
	}

	position, err := c.machine.StageRemote(r.Update)
	if err != nil {
		r.reject(err)
		return
	}

	c.compactionEntries = append(c.compactionEntries, pendingCompactionEntry{position: position, done: r.Done})
}

func (r *UpdateRemote) reject(cause *protocol.Error) { r.Done(cause) }

// OnUndelivered implements actors.Request.
func (r *UpdateRemote) OnUndelivered() { r.reject(notLeader(0)) }

// OnLoaded implements remotecache.Waiter. It causes waiting fetches to read again.
func (v *viewPublisher) OnLoaded() { v.NotifyWatchers() }
