package leadership

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

const (
	drainPollInterval  = 10 * time.Millisecond  // interval between checks for remaining leaderships
	drainRetryInterval = 500 * time.Millisecond // interval between transfer attempts
	// Time to wait for the last new leaders to become known. It affects only the logged statistics.
	drainConfirmTimeout = 100 * time.Millisecond
)

// Drain transfers all leaderships concurrently and declines new ones, so that the node can stop
// without downtime. It returns when no transferable leadership remains or ctx is done, and logs the
// duration. It calls announce, which must notify the peers, before the first transfer.
func (mgr *Manager) Drain(ctx context.Context, announce func()) error {
	mgr.draining.Store(true)
	setDraining := &replica.SetDraining{On: true}
	mgr.replicas.Each(func(r *replica.Ref) { r.Send(setDraining) })

	// The peers must know before the first transfer. Otherwise, nodes that stop together would
	// transfer leaderships back and forth.
	announce()

	start := mgr.nodeCtx.Now()
	transfers := transferTracker{pending: make(map[storage.RaftGroupID]time.Time)}
	err := mgr.transferAll(ctx, &transfers)

	now := mgr.nodeCtx.Now()
	transfers.recordCompleted(now, func(s storage.RaftGroupID) bool { return !mgr.isLocalLeader(s) })
	mgr.nodeCtx.Log.Info("leadership drain finished", "transferred", transfers.completed,
		"max_duration", transfers.maxDuration, "elapsed", now.Sub(start), "remaining", len(transfers.pending))
	return err
}

// drainableLeaders returns the local leaders that have a transfer candidate.
func (mgr *Manager) drainableLeaders() []*replica.Ref {
	return slices.DeleteFunc(mgr.transferableLeaders(), func(r *replica.Ref) bool {
		return len(mgr.transferCandidates(r)) == 0
	})
}

// transferCandidates returns the caught-up replicas on other nodes that can lead. Replicas on nodes
// in maintenance or low on space come last.
func (mgr *Manager) transferCandidates(r *replica.Ref) []storage.ReplicaID {
	var eligible, ineligible []storage.ReplicaID
	v := r.View()
	for _, m := range mgr.nodeCtx.Members(r.RaftGroup) {
		isCaughtUpPeer := m.Node != mgr.nodeCtx.ID && slices.Contains(v.CaughtUp, m.Replica)
		if !isCaughtUpPeer || mgr.cannotLead(m.Node) {
			continue
		}

		if mgr.IsIneligible(m.Node) {
			ineligible = append(ineligible, m.Replica)
		} else {
			eligible = append(eligible, m.Replica)
		}
	}
	return append(eligible, ineligible...)
}

// drainTarget returns the replica that should take over from r. Zero lets Raft choose the most
// up-to-date follower, which is done only if any follower is acceptable.
func (mgr *Manager) drainTarget(r *replica.Ref) storage.ReplicaID {
	candidates := mgr.transferCandidates(r)
	if len(candidates) == 0 {
		return 0
	}

	image := mgr.nodeCtx.Image()
	hasLeaderRacks := len(image.LeaderRacksOf(image.RaftGroup(r.RaftGroup))) > 0
	if hasLeaderRacks || slices.ContainsFunc(mgr.nodeCtx.Peers(), mgr.cannotLead) {
		return candidates[0]
	}
	return 0
}

// transferAll retries leadership transfers until no drainable leader remains, and records progress
// in h.
func (mgr *Manager) transferAll(ctx context.Context, h *transferTracker) error {
	var lastAttempt, drainedAt time.Time // drainedAt is when the last drainable leadership ended
	for {
		now := mgr.nodeCtx.Now()
		led := mgr.drainableLeaders()
		h.recordCompleted(now, mgr.hasNewLeader)

		switch {
		case len(led) > 0:
			drainedAt = time.Time{}
		case drainedAt.IsZero():
			drainedAt = now
		}
		doneConfirming := len(h.pending) == 0 || now.Sub(drainedAt) >= drainConfirmTimeout
		if len(led) == 0 && doneConfirming {
			return nil
		}

		if len(led) > 0 && now.Sub(lastAttempt) > drainRetryInterval {
			lastAttempt = now
			for _, r := range led {
				h.recordStart(r.RaftGroup, now)
				r.Send(&replica.TransferLeadership{To: mgr.drainTarget(r)})
			}
		}
		if mgr.nodeCtx.Wait(drainPollInterval, ctx.Done()) == 0 {
			return ctx.Err()
		}
	}
}

// hasNewLeader reports whether the local replica knows of another leader or no longer exists.
func (mgr *Manager) hasNewLeader(s storage.RaftGroupID) bool {
	r := mgr.replicas.Get(s)
	if r == nil {
		return true
	}
	v := r.View()
	return v.Role != replica.Leader && v.Leader != 0 && v.Leader != r.Replica
}

func (mgr *Manager) isLocalLeader(s storage.RaftGroupID) bool {
	r := mgr.replicas.Get(s)
	return r != nil && r.View().Role == replica.Leader
}

// transferTracker records the progress of leadership transfers during a drain.
type transferTracker struct {
	pending   map[storage.RaftGroupID]time.Time // start times of in-flight transfers
	completed int
	// maxDuration is the longest time from a first request until the new leader was known or the
	// drain ended.
	maxDuration time.Duration
}

// recordStart records the first transfer attempt for a Raft group.
func (t *transferTracker) recordStart(s storage.RaftGroupID, now time.Time) {
	if _, exists := t.pending[s]; !exists {
		t.pending[s] = now
	}
}

// recordCompleted completes the pending transfers for which isDone returns true.
func (t *transferTracker) recordCompleted(now time.Time, isDone func(storage.RaftGroupID) bool) {
	for s, since := range t.pending {
		if isDone(s) {
			delete(t.pending, s)
			t.completed++
			t.maxDuration = max(t.maxDuration, now.Sub(since))
		}
	}
}

// transferableLeaders returns the local leaders that have a caught-up follower.
func (mgr *Manager) transferableLeaders() []*replica.Ref {
	isPeer := func(n metadata.NodeID) bool { return n != mgr.nodeCtx.ID }
	var led []*replica.Ref
	mgr.replicas.Each(func(r *replica.Ref) {
		v := r.View()
		if v.Role == replica.Leader && slices.ContainsFunc(mgr.LiveNodesOf(r.RaftGroup, v.CaughtUp), isPeer) {
			led = append(led, r)
		}
	})
	return led
}
