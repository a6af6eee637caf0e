package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node/internal/eventlog"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// activeWait is an operation that is currently waiting or failing. It becomes a condition once it
// has lasted for the stall threshold.
type activeWait struct {
	kind      clusterhealth.Kind
	raftGroup storage.RaftGroupID // 0 is the node itself
	replica   storage.ReplicaID
	phase     clusterhealth.Phase // only for clusterhealth.Waiting
	work      string              // only for clusterhealth.WorkSuspended
	detail    string
}

// stallTracker records the start of each wait to detect stalls. A wait is identified without its
// detail, so that a changing description does not restart its duration.
type stallTracker struct {
	mu     sync.Mutex
	since  map[activeWait]time.Time // the key omits detail
	stalls []clusterhealth.Condition
}

func (w activeWait) key() activeWait { w.detail = ""; return w }

// update records the current waits. It returns the waits that newly exceed the stall threshold or
// must be logged again, and the stalls that have ended.
func (t *stallTracker) update(now time.Time, found []activeWait) (started, ended []clusterhealth.Condition) {
	t.mu.Lock()
	defer t.mu.Unlock()

	before := t.stalls
	since := make(map[activeWait]time.Time, len(found))
	t.stalls = nil
	for _, f := range found {
		start, known := t.since[f.key()]
		if !known {
			start = now
		}
		since[f.key()] = start

		if ms := now.Sub(start).Milliseconds(); ms >= clusterhealth.StallThresholdMS {
			t.stalls = append(t.stalls, clusterhealth.Condition{
				Kind: f.kind, Phase: f.phase, RaftGroup: f.raftGroup, Replica: f.replica, MS: ms, Detail: f.detail,
			})
		}
	}
	t.since = since

	slices.SortStableFunc(t.stalls, func(a, b clusterhealth.Condition) int {
		return cmp.Or(cmp.Compare(a.RaftGroup, b.RaftGroup), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Phase, b.Phase))
	})
	started = append(subtractStalls(t.stalls, before), changedDeadLetterStalls(t.stalls, before)...)
	return started, subtractStalls(before, t.stalls)
}

// subtractStalls returns the elements of all that are not in others. It runs in linear time,
// because every partition may stall after quorum loss.
func subtractStalls(all, others []clusterhealth.Condition) (remaining []clusterhealth.Condition) {
	key := func(x clusterhealth.Condition) activeWait {
		return activeWait{kind: x.Kind, phase: x.Phase, raftGroup: x.RaftGroup, replica: x.Replica}
	}
	excluded := make(map[activeWait]bool, len(others))
	for _, x := range others {
		excluded[key(x)] = true
	}

	for _, x := range all {
		if !excluded[key(x)] {
			remaining = append(remaining, x)
		}
	}
	return remaining
}

// list returns the current stalls.
func (t *stallTracker) list() []clusterhealth.Condition {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.stalls)
}

const stallCheckInterval = time.Second

// WatchStalls records stalls for health reports, and logs stalls and changes in partition
// availability, until the node stops.
func (o *Observer) WatchStalls() {
	logPartitionEvents := o.newPartitionLogger()
	o.nodeCtx.Every(stallCheckInterval, func(now time.Time) {
		started, ended := o.stalls.update(now, o.activeWaits())
		eventlog.Stalls(o.nodeCtx.Log, o.nodeCtx.Image(), started, ended)
		logPartitionEvents(now)
		o.trackSuspendedWork(now)
		o.slowWrites.sample(now, o.Stages)
	})
}

// activeWaits returns the replicas without an established leader, any slow group commit, and
// failing reads, requests, dead-letter writes and tiered storage operations.
func (o *Observer) activeWaits() (found []activeWait) {
	image := o.nodeCtx.Image()
	o.Replicas.Each(func(r *replica.Ref) {
		if r.IsIdle() {
			return
		}

		v := r.View()
		w := activeWait{kind: clusterhealth.Waiting, raftGroup: r.RaftGroup, replica: r.Replica}
		switch {
		case v.Role == replica.Candidate && v.Leader == r.Replica:
			w.phase = clusterhealth.BecomingLeader
		case v.Role == replica.Leader || v.Leader != 0:
			return
		case o.lacksQuorum(image.RaftGroup(r.RaftGroup)):
			w.phase = clusterhealth.NoQuorum
		default:
			w.phase = clusterhealth.Electing
		}

		w.detail = o.describeMissingQuorum(image.RaftGroup(r.RaftGroup))
		found = append(found, w)
	})

	if o.Writer.CommitElapsed() > stallCheckInterval {
		found = append(found, activeWait{
			kind: clusterhealth.Waiting, phase: clusterhealth.Syncing, detail: "a group commit is waiting for the disk",
		})
	}
	return slices.Concat(found, o.tieringWaits(), o.failureWaits(), deadLetterWaits(o.Shares.DeadLetterFailures()))
}

// lacksQuorum reports whether p exists, and no majority of its voters can vote.
func (o *Observer) lacksQuorum(p *metadata.Partition) bool {
	return p != nil && len(votersBlockingQuorum(p, o.canVote)) > 0
}

// describeMissingQuorum describes the unavailable voters of a partition, or returns "" if a
// majority can vote.
func (o *Observer) describeMissingQuorum(p *metadata.Partition) string {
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

// buildReport returns this node's health report. It queries only leaders that may have lagging
// followers, because each query wakes an actor.
func (o *Observer) buildReport(ctx context.Context) clusterhealth.Report {
	image := o.nodeCtx.Image()
	usage := o.Disk.Usage()
	r := clusterhealth.Report{
		Node:     o.nodeCtx.ID,
		Version:  o.Version,
		Draining: o.Leaders.Draining(),
		DiskUsed: usage.Disk,
		DiskFree: usage.Free,

		TLSListeners:          o.TLSListeners,
		UnsupportedFileSystem: usage.UnsupportedFileSystem,
	}

	stalls := o.stalls.list()
	r.AddConditions(slices.Concat(
		stalls, o.slowWriteCause(stalls), o.nodeConditions(), o.suspendedWork(), o.ReplicaMgr.CorruptLogs())...)
	r.AddConditions(o.Membership.Divergences()...)

	for _, e := range storage.QuarantinedStores(o.Disk) {
		if e.Displaced {
			continue // one of the divergences
		}
		r.QuarantinedStores = append(r.QuarantinedStores, clusterhealth.QuarantinedStore{
			Dir:   e.Dir,
			Bytes: e.Bytes,
			Cause: e.Cause,
			MS:    o.nodeCtx.Now().Sub(e.At).Milliseconds(),
		})
	}
	r.Quarantined = o.quarantined()
	r.PendingRepairs = o.ReplicaMgr.PendingRepairs()

	r.Confirmed = make([]storage.ReplicaID, 0, len(o.Replicas.All()))
	var toQuery []*replica.Ref
	o.Replicas.Each(func(ref *replica.Ref) {
		r.Replicas++
		if ref.IsConfirmed() {
			r.Confirmed = append(r.Confirmed, ref.Replica)
		}
		if ref.IsIdleAndFullyReplicated() {
			r.Leaders++
		} else if ref.View().Role == replica.Leader {
			r.Leaders++
			toQuery = append(toQuery, ref)
		}
	})

	maxLagMS := o.nodeCtx.Settings().Number(configdef.ReplicaLagTimeMax)
	r.Lagging = laggingFollowers(image, o.readReplicas(ctx, image, toQuery), maxLagMS)
	r.Recovering = o.Supervisor.RecoveringNodes()
	r.Members = o.reconfiguringVoterSets(image)
	r.Blockers = o.blockingTxns(ctx)
	r.OverdueTxns = o.overdueTxns(ctx)
	r.Blockers = append(r.Blockers, o.blockingMembers(ctx)...)

	// A replica or coordinator that misses the timeout is omitted, so the absence of a problem
	// proves nothing in that case.
	r.Incomplete = ctx.Err() != nil
	return r
}

// nodeConditions returns the problems that affect this node as a whole.
func (o *Observer) nodeConditions() (all []clusterhealth.Condition) {
	for _, p := range o.Pools.Statuses() {
		if p.IsNearlyFull() {
			all = append(all, clusterhealth.Condition{Kind: clusterhealth.PoolNearlyFull, Detail: p.String()})
		}
	}

	for _, j := range o.Registry.OverdueSchemaWork() {
		all = append(all, clusterhealth.Condition{
			Kind: clusterhealth.SchemaWorkOverdue, MS: j.Age.Milliseconds(),
			Detail: j.Describe(o.Pools.TenantName(j.Tenant)),
		})
	}

	if s := o.Backups.Stats(); s.Enabled && s.Error != "" {
		all = append(all, clusterhealth.Condition{Kind: clusterhealth.BackupFailing, MS: s.AgeMS, Detail: s.Error})
	} else if len(s.Omitted) > 0 {
		all = append(all, clusterhealth.Condition{
			Kind: clusterhealth.BackupPartial, Detail: backup.DescribeOmissions(s.Omitted),
		})
	}
	all = append(all, o.admissionConditions()...)
	all = append(all, o.certificateConditions()...)
	all = append(all, o.usersFileConditions()...)

	local := o.nodeCtx.Health().Local()

	// admissionConditions has already reported a rejection of clients, with its specific cause.
	if local.State == nodehealth.Impaired && !local.OnlyRejectsClients {
		all = append(all, clusterhealth.Condition{Kind: clusterhealth.NodeImpaired, Detail: local.Cause})
	}

	if o.Space.LocalLevel() != diskspace.OK {
		all = append(all, clusterhealth.Condition{
			Kind:   clusterhealth.DiskLow,
			Detail: fmt.Sprintf("%d MiB free is below the reserve, so the node rejects writes", o.Space.Free()>>20),
		})
	}
	if local.State == nodehealth.Stale {
		all = append(all, clusterhealth.Condition{Kind: clusterhealth.NodeFenced, Detail: local.Cause})
	}
	return all
}

// isLagging reports whether a follower is a health problem. Lag within replica.lag.time.max.ms is
// normal under full load.
func isLagging(f replica.FollowerStatus, maxLagMS int64) bool {
	lagMS := f.LagTime.Milliseconds()
	switch {
	case !f.Reachable:
		return true
	case f.Learner: // never in the ISR
		return lagMS >= maxLagMS
	default:
		return !f.InSync && lagMS >= clusterhealth.StallThresholdMS
	}
}

// isBeingAdded reports whether a follower is a new replica that is still copying the partition.
func isBeingAdded(p *metadata.Partition, f replica.FollowerStatus) bool {
	if p == nil || !f.Learner {
		return false
	}
	return slices.ContainsFunc(p.Members(), func(r metadata.Replica) bool { return r.ID == f.Replica && r.Pending })
}

// laggingFollowers returns the lagging followers of the local leaders. It omits new replicas,
// because a copy can take any time. The supervisor reports a copy that makes no progress, and a
// partition that lacks a voter meanwhile is under-replicated.
func laggingFollowers(image *metadata.Image, read []ReplicaStats, maxLagMS int64) (all []clusterhealth.LaggingReplica) {
	for i := range read {
		s := &read[i].Status
		for _, f := range s.Followers {
			if s.Established && isLagging(f, maxLagMS) && !isBeingAdded(image.RaftGroup(s.RaftGroup), f) {
				all = append(all, clusterhealth.LaggingReplica{
					RaftGroup:    s.RaftGroup,
					Replica:      f.Replica,
					Node:         f.Node,
					Learner:      f.Learner,
					RecentActive: f.Reachable,
					Entries:      f.Lag,
					MS:           f.LagTime.Milliseconds(),
				})
			}
		}
	}
	return all
}

// quarantined returns the replicas of this node that are out of service.
func (o *Observer) quarantined() (all []clusterhealth.Quarantined) {
	for _, l := range o.ReplicaMgr.Lost() {
		cause := l.Cause
		if l.NotReplacedReason != "" {
			cause += "; " + l.NotReplacedReason
		}
		all = append(all, clusterhealth.Quarantined{RaftGroup: l.RaftGroup, Replica: l.Replica, Cause: cause})
	}
	return all
}

// reconfiguringVoterSets returns the voters of locally led Raft groups that are changing
// membership.
func (o *Observer) reconfiguringVoterSets(image *metadata.Image) (all []clusterhealth.VoterSets) {
	o.Replicas.Each(func(ref *replica.Ref) {
		if ref.View().Role != replica.Leader {
			return
		}
		if p := image.RaftGroup(ref.RaftGroup); p == nil || !p.IsReconfiguring() {
			return
		}
		if sets := replicamgr.VoterSets(o.nodeCtx, ref); sets != nil {
			all = append(all, clusterhealth.VoterSets{RaftGroup: ref.RaftGroup, Sets: sets})
		}
	})
	return all
}
