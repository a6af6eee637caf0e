package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// waiting is something that does not go on at the moment.
type waiting struct {
	raftGroup storage.RaftGroupID // 0 is the node itself
	replica   storage.ReplicaID
	phase     health.Phase
	detail    string
}

// waits remembers since when things wait, so that what waits for long can be named.
type waits struct {
	mu    sync.Mutex
	since map[waiting]time.Time // detail left out of the key
	now   []health.Stall
}

func (w waiting) key() waiting { w.detail = ""; return w }

// look takes what waits now, and returns what has come to be named and what that was named goes on.
func (w *waits) look(now time.Time, found []waiting) (named, over []health.Stall) {
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.now
	since := make(map[waiting]time.Time, len(found))
	w.now = nil
	for _, f := range found {
		at, known := w.since[f.key()]
		if !known {
			at = now
		}
		since[f.key()] = at
		if ms := now.Sub(at).Milliseconds(); ms >= health.StallThresholdMS {
			w.now = append(w.now, health.Stall{RaftGroup: f.raftGroup, Replica: f.replica, Phase: f.phase, MS: ms, Detail: f.detail})
		}
	}
	w.since = since
	slices.SortFunc(w.now, func(a, b health.Stall) int {
		return cmp.Or(cmp.Compare(a.RaftGroup, b.RaftGroup), cmp.Compare(a.Phase, b.Phase))
	})
	return without(w.now, before), without(before, w.now)
}

// without returns those waits that are not among others. When a majority is down, every partition
// may wait.
func without(all, others []health.Stall) (remaining []health.Stall) {
	key := func(x health.Stall) waiting {
		return waiting{raftGroup: x.RaftGroup, replica: x.Replica, phase: x.Phase}
	}
	among := make(map[waiting]bool, len(others))
	for _, x := range others {
		among[key(x)] = true
	}
	for _, x := range all {
		if !among[key(x)] {
			remaining = append(remaining, x)
		}
	}
	return remaining
}

// list returns what waits for so long that it is named.
func (w *waits) list() []health.Stall {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.now)
}

const (
	waitsEvery  = time.Second
	waitsLogged = 10 // lines at once: when a node dies, every partition may wait
)

// WatchWaits names what waits for long, in the log and for reports, until the node stops.
func (o *Observer) WatchWaits() {
	o.nodeCtx.Every(waitsEvery, func(now time.Time) {
		named, over := o.stalls.look(now, o.waitingNow())
		for i, w := range named {
			if i == waitsLogged {
				o.nodeCtx.Log.Warn("and more wait: see troupe cluster status", "more", len(named)-i)
				break
			}
			o.nodeCtx.Log.Warn("something waits", "partition", o.nodeCtx.RaftGroupName(w.RaftGroup), "replica", w.Replica, "phase", string(w.Phase), "for", w.Detail, "since", time.Duration(w.MS)*time.Millisecond)
		}
		for i, w := range over {
			if i == waitsLogged {
				o.nodeCtx.Log.Info("and more go on", "more", len(over)-i)
				break
			}
			o.nodeCtx.Log.Info("what waited goes on", "partition", o.nodeCtx.RaftGroupName(w.RaftGroup), "replica", w.Replica, "phase", string(w.Phase), "waited", time.Duration(w.MS)*time.Millisecond)
		}
	})
}

// waitingNow looks at the views of all replicas, and at the journal.
func (o *Observer) waitingNow() (found []waiting) {
	image := o.nodeCtx.Image()
	o.Replicas.Each(func(r *replica.Ref) {
		if r.IsIdle() {
			return
		}
		v := r.View()
		w := waiting{raftGroup: r.RaftGroup, replica: r.Replica}
		switch {
		case v.Role == replica.Candidate && v.Leader == r.Replica:
			w.phase, w.detail = health.BecomingLeader, o.missing(image.RaftGroup(r.RaftGroup))
		case v.Role == replica.Leader || v.Leader != 0:
			return
		default:
			w.phase, w.detail = health.Electing, o.missing(image.RaftGroup(r.RaftGroup))
			if w.detail != "" {
				w.phase = health.NoQuorum
			}
		}
		found = append(found, w)
	})
	if o.Writer.CommitElapsed() > waitsEvery {
		found = append(found, waiting{phase: health.Syncing, detail: "the disk, for one transaction"})
	}
	return found
}

// missing says which voters cannot vote if too few can, else nothing.
func (o *Observer) missing(p *metadata.Partition) string {
	if p == nil {
		return ""
	}
	if down := votersBlockingQuorum(p, o.isNodeUp); len(down) > 0 {
		return fmt.Sprintf("nodes %v, which are down", down)
	}
	if out := votersBlockingQuorum(p, o.canVote); len(out) > 0 {
		return fmt.Sprintf("nodes %v, which are down or have their replicas out of service", out)
	}
	return ""
}

// report tells how this node is, for other nodes and for this one's own judgement. Only leaders
// that may know of a member who is behind are asked: it takes a turn of each.
func (o *Observer) report(ctx context.Context) health.Report {
	image, usage := o.nodeCtx.Image(), o.Disk.Usage()
	r := health.Report{
		Node: o.nodeCtx.ID, Version: o.Version, Draining: o.Leaders.Draining(), DiskUsed: usage.Disk, DiskFree: usage.Free, Stalls: o.stalls.list(),
	}
	for _, e := range storage.QuarantinedStores(o.Disk) {
		r.QuarantinedStores = append(r.QuarantinedStores, health.QuarantinedStore{Dir: e.Dir, Bytes: e.Bytes, Cause: e.Cause, MS: o.nodeCtx.Now().Sub(e.At).Milliseconds()})
	}
	r.Quarantined = o.quarantined()
	var unsure []*replica.Ref
	o.Replicas.Each(func(ref *replica.Ref) {
		r.Replicas++
		if ref.IsIdleAndFullyReplicated() {
			r.Leaders++
		} else if ref.View().Role == replica.Leader {
			r.Leaders++
			unsure = append(unsure, ref)
		}
	})
	r.Lagging = behindOf(o.readReplicas(ctx, image, unsure))
	r.Members, r.Blockers, r.OverdueTxns = o.changing(image), o.held(ctx), o.overdueTxns(ctx)
	r.Blockers = append(r.Blockers, o.blockingMembers(ctx)...)
	return r
}

// behindOf returns the members that leaders know to lack something for long, or do not hear of.
func behindOf(read []ReplicaStats) (all []health.LaggingReplica) {
	for i := range read {
		s := &read[i].Status
		for _, f := range s.Followers {
			if ms := f.LagTime.Milliseconds(); s.Established && (ms >= health.StallThresholdMS || !f.Reachable) {
				all = append(all, health.LaggingReplica{RaftGroup: s.RaftGroup, Replica: f.Replica, Node: f.Node, Learner: f.Learner, RecentActive: f.Reachable, Entries: f.Lag, MS: ms})
			}
		}
	}
	return all
}

// quarantined returns the replicas of this node that are out of service.
func (o *Observer) quarantined() (all []health.Quarantined) {
	for _, l := range o.ReplicaMgr.Lost() {
		cause := l.Cause
		if l.NotReplacedReason != "" {
			cause += "; " + l.NotReplacedReason
		}
		all = append(all, health.Quarantined{RaftGroup: l.RaftGroup, Replica: l.Replica, Cause: cause})
	}
	return all
}

// changing returns who votes in the shards that this node leads and whose members change.
func (o *Observer) changing(image *metadata.Image) (all []health.VoterSets) {
	o.Replicas.Each(func(ref *replica.Ref) {
		if ref.View().Role != replica.Leader {
			return
		}
		if p := image.RaftGroup(ref.RaftGroup); p == nil || !p.IsReconfiguring() {
			return
		}
		if sets := o.ReplicaMgr.VoterSets(ref); sets != nil {
			all = append(all, health.VoterSets{RaftGroup: ref.RaftGroup, Sets: sets})
		}
	})
	return all
}
