package leadership

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Each partition has a budget for the time during which its elections delay responses. Without it,
// a partition that loses every new leader would delay Metadata responses most of the time.
const (
	electionWaitBudget = 3 * clusterinfo.MaxElectionWait
	budgetRefillRatio  = 20 // a wait of 1 s is refunded over 20 s
)

// IsElecting reports whether a partition is expected to have a new leader in a moment, so that a
// response should wait for it (ADR 38). It is true for at most clusterinfo.MaxElectionWait per
// leader change, measured from the first call that observes the change.
func (mgr *Manager) IsElecting(s storage.RaftGroupID) bool { return mgr.remainingElectionWait(s) > 0 }

// AwaitElection blocks while IsElecting is true. It returns an error if ctx is done or the node
// stops first.
func (mgr *Manager) AwaitElection(ctx context.Context, s storage.RaftGroupID) error {
	for {
		// Subscribe before the check, or a change in between would be missed.
		changed := mgr.Updates().Changed()
		remaining := mgr.remainingElectionWait(s)
		if remaining <= 0 {
			return nil
		}

		switch mgr.nodeCtx.Wait(remaining, ctx.Done(), mgr.nodeCtx.Stopping, changed) {
		case 0:
			return ctx.Err()
		case 1:
			return context.Canceled
		}
	}
}

func (mgr *Manager) remainingElectionWait(s storage.RaftGroupID) time.Duration {
	if mgr.expectsNewLeader(s) {
		return mgr.elections.observe(s, mgr.nodeCtx.Now())
	}

	if mgr.elections.isOpen(s) {
		mgr.elections.end(s, mgr.nodeCtx.Now())
	}
	return 0
}

// pruneElections ends the elections whose outcome no request has observed, and frees their state.
func (mgr *Manager) pruneElections() {
	for _, s := range mgr.elections.raftGroups() {
		if !mgr.expectsNewLeader(s) {
			mgr.elections.end(s, mgr.nodeCtx.Now())
		}
	}
	mgr.elections.prune(mgr.nodeCtx.Now())
}

// expectsNewLeader reports whether a partition needs a new leader and is able to elect one. It runs
// for every partition of a Metadata response, so it does not allocate if the leader is stable.
func (mgr *Manager) expectsNewLeader(s storage.RaftGroupID) bool {
	health := mgr.nodeCtx.Health()
	latest, ok := mgr.cache.get(s)
	leader := health.Of(latest.node)

	hasLeader := ok && mgr.isCurrent(latest) && !mgr.isSuperseded(latest)
	isLeaving := leader.Stopping || leader.State == nodehealth.Stale
	if hasLeader && !isLeaving {
		return false
	}

	p := mgr.nodeCtx.Image().RaftGroup(s)
	if p == nil || !hasLiveMajority(p, health) {
		return false
	}
	if !hasLeader {
		return true
	}

	// A client that is sent to a departing leader may find its port closed.
	return slices.ContainsFunc(p.CurrentVoters(), func(r metadata.Replica) bool {
		return slices.Contains(latest.caughtUp, r.ID) && health.Of(r.Node).CanLead()
	})
}

// isSuperseded reports whether the local replica has seen a later term than the announcement. A
// voter learns of an election before the winner announces itself.
func (mgr *Manager) isSuperseded(a announcement) bool {
	ref := mgr.replicas.Get(a.raftGroup)
	return ref != nil && ref.View().Epoch > a.epoch
}

// electionTracker limits the time for which each partition counts as electing. The zero value is
// ready for use, and it is safe for concurrent use.
type electionTracker struct {
	mu      sync.RWMutex
	byGroup map[storage.RaftGroupID]election
}

// election is the latest leader change of a partition. It includes all attempts until one succeeds.
type election struct {
	open            bool // the outcome has not been observed
	start, deadline time.Time
	refilledAt      time.Time // when the budget is full again, excluding an open election
}

// observe records that a partition is electing, and returns the time for which responses may still
// wait. The result is not positive after the deadline.
func (t *electionTracker) observe(s storage.RaftGroupID, now time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := t.byGroup[s]
	if e.open {
		return e.deadline.Sub(now)
	}

	if e.refilledAt.Before(now) {
		e.refilledAt = now
	}
	spent := e.refilledAt.Sub(now) / budgetRefillRatio
	wait := min(clusterinfo.MaxElectionWait, electionWaitBudget-spent)

	if t.byGroup == nil {
		t.byGroup = make(map[storage.RaftGroupID]election)
	}
	t.byGroup[s] = election{open: true, start: now, deadline: now.Add(wait), refilledAt: e.refilledAt}
	return wait
}

func (t *electionTracker) isOpen(s storage.RaftGroupID) bool {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byGroup[s].open
}

// end closes a partition's open election, if any, and charges its wait to the budget.
func (t *electionTracker) end(s storage.RaftGroupID, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()

	e := t.byGroup[s]
	if !e.open {
		return
	}

	waited := min(now.Sub(e.start), e.deadline.Sub(e.start))
	t.byGroup[s] = election{refilledAt: e.refilledAt.Add(waited * budgetRefillRatio)}
}

func (t *electionTracker) raftGroups() []storage.RaftGroupID {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return slices.Sorted(maps.Keys(t.byGroup))
}

// prune removes the partitions that are not electing and have a full budget.
func (t *electionTracker) prune(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byGroup, func(_ storage.RaftGroupID, e election) bool {
		return !e.open && e.refilledAt.Before(now)
	})
}
