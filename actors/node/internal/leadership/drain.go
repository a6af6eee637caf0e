package leadership

import (
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/storage"
)

const (
	drainPollInterval  = 10 * time.Millisecond  // interval between checks for remaining leaderships
	drainRetryInterval = 500 * time.Millisecond // interval between transfer attempts
	// Time to wait for the last new leaders to become known. It affects only the logged statistics.
	drainConfirmTimeout = 100 * time.Millisecond
	// Time to wait for peers to acknowledge the shutdown and announce their own.
	drainNotifyTimeout = 100 * time.Millisecond
)

// Drain transfers all leaderships concurrently and declines new ones, so that the node can stop
// without downtime. It returns when no transferable leadership remains or ctx is done, and logs the
// duration.
func (l *Manager) Drain(ctx context.Context) error {
	l.draining.Store(true)
	rest := &replica.SetDraining{On: true}
	l.replicas.Each(func(r *replica.Ref) { r.Send(rest) })
	l.announceStopping()
	start, h := l.nodeCtx.Now(), transferTracker{pending: make(map[storage.RaftGroupID]time.Time)}
	err := l.transferAll(ctx, &h)
	now := l.nodeCtx.Now()
	h.recordCompleted(now, func(s storage.RaftGroupID) bool { return !l.isLocalLeader(s) })
	l.nodeCtx.Log.Info("leadership drain finished", "transferred", h.completed, "max_duration", h.maxDuration,
		"elapsed", now.Sub(start), "remaining", len(h.pending))
	return err
}

// announceStopping notifies the peers of the shutdown and waits up to drainNotifyTimeout. This
// prevents nodes that stop together from transferring leaderships back and forth.
func (l *Manager) announceStopping() {
	var calls []func()
	for _, peer := range l.nodeCtx.Peers() {
		if l.nodeCtx.Transport.Up(peer) {
			calls = append(calls, func() { rpc.Notify(l.nodeCtx, peer, stoppingRPC, peerStopping) })
		}
	}
	done := make(chan struct{})
	l.nodeCtx.StartTask(func() {
		actors.RunConcurrently(l.nodeCtx, calls...)
		close(done)
	})
	l.nodeCtx.Wait(drainNotifyTimeout, done)
}

// drainableLeaders returns the local leaders that have a transfer candidate.
func (l *Manager) drainableLeaders() []*replica.Ref {
	return slices.DeleteFunc(l.transferableLeaders(), func(r *replica.Ref) bool {
		return len(l.transferCandidates(r)) == 0
	})
}

// transferCandidates returns the in-sync replicas on other nodes that are not stopping. Replicas on
// nodes eligible to lead come first.
func (l *Manager) transferCandidates(r *replica.Ref) []storage.ReplicaID {
	var eligible, ineligible []storage.ReplicaID
	v := r.View()
	for _, m := range l.nodeCtx.Members(r.RaftGroup) {
		switch {
		case m.Node == l.nodeCtx.ID || !slices.Contains(v.InSync, m.Replica) || l.stopping.Has(m.Node):
		case l.IsIneligible(m.Node):
			ineligible = append(ineligible, m.Replica)
		default:
			eligible = append(eligible, m.Replica)
		}
	}
	return append(eligible, ineligible...)
}

// drainTarget returns the replica that should take over from r. Zero lets Raft choose the most
// up-to-date follower, which is done unless a peer is also stopping.
func (l *Manager) drainTarget(r *replica.Ref) storage.ReplicaID {
	candidates := l.transferCandidates(r)
	if len(candidates) == 0 || !slices.ContainsFunc(l.nodeCtx.Peers(), l.stopping.Has) {
		return 0
	}
	return candidates[0]
}

// transferAll retries leadership transfers until no drainable leader remains, and records progress
// in h.
func (l *Manager) transferAll(ctx context.Context, h *transferTracker) error {
	var lastAttempt, drainedAt time.Time // drainedAt is when the last drainable leadership ended
	for {
		now, led := l.nodeCtx.Now(), l.drainableLeaders()
		h.recordCompleted(now, l.hasNewLeader)
		switch {
		case len(led) > 0:
			drainedAt = time.Time{}
		case drainedAt.IsZero():
			drainedAt = now
		}
		if len(led) == 0 && (len(h.pending) == 0 || now.Sub(drainedAt) >= drainConfirmTimeout) {
			return nil
		}
		if len(led) > 0 && now.Sub(lastAttempt) > drainRetryInterval {
			lastAttempt = now
			for _, r := range led {
				h.recordStart(r.RaftGroup, now)
				r.Send(&replica.TransferLeadership{To: l.drainTarget(r)})
			}
		}
		if l.nodeCtx.Wait(drainPollInterval, ctx.Done()) == 0 {
			return ctx.Err()
		}
	}
}

// hasNewLeader reports whether the local replica knows of another leader or no longer exists.
func (l *Manager) hasNewLeader(s storage.RaftGroupID) bool {
	r := l.replicas.Get(s)
	if r == nil {
		return true
	}
	v := r.View()
	return v.Role != replica.Leader && v.Leader != 0 && v.Leader != r.Replica
}

func (l *Manager) isLocalLeader(s storage.RaftGroupID) bool {
	r := l.replicas.Get(s)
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
func (h *transferTracker) recordStart(s storage.RaftGroupID, now time.Time) {
	if _, exists := h.pending[s]; !exists {
		h.pending[s] = now
	}
}

// recordCompleted completes the pending transfers for which isDone returns true.
func (h *transferTracker) recordCompleted(now time.Time, isDone func(storage.RaftGroupID) bool) {
	for s, since := range h.pending {
		if isDone(s) {
			delete(h.pending, s)
			h.completed++
			h.maxDuration = max(h.maxDuration, now.Sub(since))
		}
	}
}

// transferableLeaders returns the local leaders that have an in-sync follower.
func (l *Manager) transferableLeaders() []*replica.Ref {
	var led []*replica.Ref
	l.replicas.Each(func(r *replica.Ref) {
		v := r.View()
		if v.Role == replica.Leader && len(l.LiveNodesOf(r.RaftGroup, v.InSync)) > 1 {
			led = append(led, r)
		}
	})
	return led
}
