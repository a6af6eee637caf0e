package replicamgr

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// refreshQueue holds new leaders that need an up-to-date replica assignment before they change
// membership.
//
// A new leader's image can be older than its predecessor's. Acting on it could restore a replica
// whose move was cancelled, so a leader catches up with the metadata once per term (ADR 15). A
// failover creates many leaders at once, and one barrier serves all that are queued.
type refreshQueue struct {
	mu    sync.Mutex
	terms map[*replica.Ref]uint64 // term of each request
	added nodectx.Signal
}

func (q *refreshQueue) add(r *replica.Ref, term uint64) {
	q.mu.Lock()
	if q.terms == nil {
		q.terms = make(map[*replica.Ref]uint64)
	}
	q.terms[r] = max(q.terms[r], term)
	q.mu.Unlock()
	q.added.Fire()
}

func (q *refreshQueue) drain() (all map[*replica.Ref]uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	all, q.terms = q.terms, nil
	return all
}

// ServeMemberRefreshes serves queued refresh requests in batches until the node stops.
func (mgr *Manager) ServeMemberRefreshes() {
	for {
		next := mgr.refreshes.added.Changed()
		timeout := actors.Forever

		requests := mgr.refreshes.drain()
		if len(requests) > 0 && !mgr.refreshMembers(requests) {
			for r, term := range requests {
				mgr.refreshes.add(r, term)
			}
			// Requeuing has fired the signal, so waiting on it would retry without a delay.
			next = nil
			timeout = membershipReportInterval
		}

		if mgr.nodeCtx.Wait(timeout, next, mgr.nodeCtx.Stopping) == 1 {
			return
		}
	}
}

// refreshMembers commits a barrier command to bring the image up to date, and sends each replica
// its assignment. It returns false if the barrier fails, for example without a metadata quorum.
func (mgr *Manager) refreshMembers(requests map[*replica.Ref]uint64) bool {
	ctx, cancel := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, nodectx.CommandTimeout)
	defer cancel()
	if _, err := mgr.Metadata.Submit(ctx, metadata.BarrierCommand()); err != nil {
		return false
	}

	i := mgr.nodeCtx.Image()
	byReplica := func(a, b *replica.Ref) int { return cmp.Compare(a.Replica, b.Replica) }
	for _, r := range slices.SortedFunc(maps.Keys(requests), byReplica) {
		if p := i.RaftGroup(r.RaftGroup); p != nil {
			r.Send(&replica.MembersChanged{
				Members: replica.MembersOf(p), Version: p.Version, Index: i.Index, Term: requests[r],
			})
		}
	}
	return true
}
