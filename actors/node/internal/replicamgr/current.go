package replicamgr

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// unsure are the replicas that have begun to lead, are to change members, and ask whether what they
// know of those is current.
type unsure struct {
	mu    sync.Mutex
	terms map[*replica.Ref]uint64 // in which they ask
	came  nodectx.Signal
}

func (u *unsure) ask(r *replica.Ref, term uint64) {
	u.mu.Lock()
	if u.terms == nil {
		u.terms = make(map[*replica.Ref]uint64)
	}
	u.terms[r] = max(u.terms[r], term)
	u.mu.Unlock()
	u.came.Fire()
}

func (u *unsure) take() (all map[*replica.Ref]uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	all, u.terms = u.terms, nil
	return all
}

// Assure answers replicas that ask for current members, until the node stops. All that ask
// meanwhile are answered together.
func (hs *Hosting) Assure() {
	for {
		next, again := hs.unsure.came.Changed(), actors.Forever
		if asked := hs.unsure.take(); len(asked) > 0 && !hs.assure(asked) {
			for r, term := range asked {
				hs.unsure.ask(r, term)
			}
			next, again = nil, settleEvery
		}
		if hs.here.Wait(again, next, hs.here.Stopping) == 1 {
			return
		}
	}
}

// assure has this node's image catch up with the metadata, by a command that changes next to
// nothing, and tells what it says; false if no majority has the metadata now.
func (hs *Hosting) assure(asked map[*replica.Ref]uint64) bool {
	ctx, cancel := hs.here.Timeout(hs.here.Context, nodectx.CommandTimeout)
	defer cancel()
	if _, err := hs.Submit.Submit(ctx, metadata.BarrierCommand()); err != nil {
		return false
	}
	i := hs.here.Image()
	for _, r := range slices.SortedFunc(maps.Keys(asked), func(a, b *replica.Ref) int { return cmp.Compare(a.Replica, b.Replica) }) {
		if p := i.RaftGroup(r.RaftGroup); p != nil {
			r.Send(&replica.MembersChanged{Members: replica.MembersOf(p), Version: p.Version, Index: i.Index, Term: asked[r]})
		}
	}
	return true
}
