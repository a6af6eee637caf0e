package archiver

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	// holdPollIntervals is the number of intervals between checks for released holds, while holds
	// protect any object.
	holdPollIntervals = 10
	// retainedDeletions is the number of deleted topics that remain in the metadata after their
	// sweep, so that later sweeps find the uploads of a node that was paused or isolated.
	retainedDeletions = 256
	// maxForgottenTopics bounds the size of a metadata command.
	maxForgottenTopics = 1024
)

// collector decides when to delete objects. It requests a collection only after an event that can
// have made objects obsolete.
type collector struct {
	ready    bool          // the startup check has passed, and no collection is running
	pass     int64         // number of ticks at which the collector was ready
	holds    tiering.Holds // as last loaded
	holdsDue int64         // pass of the next check for released holds
	topics   topicSweepState
}

// sweepState is the collector's state for one partition.
type sweepState struct {
	sweptTo      int64         // log start at the latest sweep
	orphansDue   int64         // pass by which all abandoned uploads have ended
	orphansSwept int64         // pass of the latest orphan sweep
	orphansHeld  bool          // that sweep found protected objects
	heldBy       tiering.Holds // holds in effect when a sweep last found protected objects
}

// topicSweepState is the collector's state for the deleted topics, which the metadata leader sweeps.
type topicSweepState struct {
	swept  []metadata.TopicID
	aging  []metadata.TopicID // await a second sweep, which finds the uploads that were in flight
	due    int64              // pass of that sweep
	heldBy tiering.Holds
}

// collection is the blocking work of one pass.
type collection struct {
	inherit    bool // see tiering.Owner.HoldInherited
	loadHolds  bool
	partitions []*partitionSweep
	ownerID    string
	deleted    []metadata.TopicID // topics to sweep
	aged       []metadata.TopicID // topics for which this is the second sweep
	agingDue   int64              // pass of the second sweep for the other topics

	// Results.
	holds       tiering.Holds // valid if holdsLoaded
	holdsLoaded bool
	topicsSwept bool
	topicsHeld  bool
	err         error
}

type partitionSweep struct {
	tiering.Sweep
	state      *sweepState // accessed only by the actor
	done, held bool
}

// orphanDelay is the number of passes after which an abandoned upload is assumed to have ended. An
// object that appears later remains until the next sweep. Unlike a deadline, a count is unaffected
// by clock changes.
func (a *Archiver) orphanDelay() int64 { return int64(2*a.requestTimeout()/a.interval()) + 2 }

// scheduleOrphanSweep requests a sweep of the partition's whole directory after the current uploads
// have ended.
func (a *Archiver) scheduleOrphanSweep(p *ledPartition) {
	p.sweeps.orphansDue = a.collector.pass + a.orphanDelay()
}

func (a *Archiver) startCollection() {
	c, image := &a.collector, a.node.Image()
	if !c.ready {
		return
	}

	c.pass++
	work := &collection{ownerID: image.BucketOwnerID(), agingDue: c.pass + a.orphanDelay()}
	if a.node.IsMetaLeader() {
		work.inherit = image.Bucket.Inheriting
		c.planTopics(work, image.Bucket.DeletedTopics)
	} else {
		c.topics = topicSweepState{}
	}

	anyHeld := c.topics.heldBy != nil
	for _, p := range a.partitions {
		anyHeld = anyHeld || p.sweeps.heldBy != nil
		if s, due := c.planSweep(p); due {
			work.partitions = append(work.partitions, &partitionSweep{Sweep: s, state: &p.sweeps})
		}
	}

	holdCheckDue := anyHeld && c.pass >= c.holdsDue
	work.loadHolds = work.partitions != nil || holdCheckDue
	if !work.loadHolds && work.deleted == nil && !work.inherit {
		a.bucketErr = nil
		return
	}

	c.ready = false
	a.node.StartTask(func() {
		if work.inherit {
			work.err = a.owner.HoldInherited(a.node.Context)
		}
		work.err = cmp.Or(work.err, a.sweepPartitions(work), a.sweepTopics(work))
		a.address.Send(work)
	})
}

// planSweep captures the state of a partition and reports whether it needs a sweep. The view
// reflects all decided uploads, because their jobs have finished.
func (c *collector) planSweep(p *ledPartition) (sweep tiering.Sweep, due bool) {
	v, state := p.leaderView(), p.sweeps
	if v == nil || v.HighWatermark == 0 {
		return tiering.Sweep{}, false
	}

	released := state.heldBy != nil && !slices.Equal(state.heldBy, c.holds.Under(p.dir))
	s := tiering.Sweep{
		Dir: p.dir, Manifest: v.Remote(), LogStart: v.LogStart, Epoch: p.epoch, Decided: p.uploads.decided,
	}
	// Without a manifest, the directory contains only garbage, so a full listing costs nothing
	// extra.
	orphanSweepDue := c.pass >= state.orphansDue && state.orphansSwept < state.orphansDue
	s.Orphans = orphanSweepDue || (released && len(s.Manifest) == 0)
	return s, s.Orphans || released || v.LogStart > state.sweptTo
}

// planTopics adds the deleted topics to work if they need a sweep.
func (c *collector) planTopics(work *collection, deleted []metadata.TopicID) {
	t := c.topics
	if c.pass >= t.due {
		work.aged = t.aging
	}

	released := t.heldBy != nil && !slices.Equal(t.heldBy, c.holds)
	if len(deleted) > 0 && (work.aged != nil || released || !slices.Equal(deleted, t.swept)) {
		work.deleted = deleted
	}
}

// finish applies the results of a collection.
func (c *collector) finish(work *collection) {
	c.ready = true
	if work.holdsLoaded {
		c.holds = work.holds
		c.holdsDue = c.pass + holdPollIntervals
	}
	for _, s := range work.partitions {
		if s.done {
			c.finishSweep(s)
		}
	}

	if !work.topicsSwept {
		return
	}

	t := &c.topics
	covered := t.swept // topics that have had, or are scheduled for, their second sweep
	if work.aged != nil {
		covered = work.aged
		t.aging = nil
	}
	if t.aging == nil && !slices.Equal(covered, work.deleted) {
		t.aging = work.deleted
		t.due = work.agingDue
	}

	t.swept = work.deleted
	t.heldBy = nil
	if work.topicsHeld {
		t.heldBy = work.holds
	}
}

func (c *collector) finishSweep(s *partitionSweep) {
	state := s.state
	if s.Orphans {
		state.orphansSwept = c.pass
		state.orphansHeld = s.held
	}
	state.sweptTo = s.LogStart

	if !s.held && !state.orphansHeld {
		state.heldBy = nil
	} else {
		state.heldBy = c.holds.Under(s.Dir)
		if state.heldBy == nil {
			state.orphansSwept = 0 // Repeats the orphan sweep, because the last hold was released.
		}
	}
}

// sweepPartitions loads the holds, which must follow the capture of the partitions' states.
func (s *services) sweepPartitions(work *collection) (firstErr error) {
	if !work.loadHolds {
		return nil
	}

	if work.holds, firstErr = tiering.LoadHolds(s.node.Context, s.Bucket); firstErr != nil {
		return firstErr
	}
	work.holdsLoaded = true

	for _, p := range work.partitions {
		held, err := p.Run(s.node.Context, s.owner, work.holds)
		p.done = err == nil
		p.held = held
		firstErr = cmp.Or(firstErr, err)
	}
	return firstErr
}

// sweepTopics deletes the objects of deleted topics, and removes the finished topics from the
// metadata.
func (s *services) sweepTopics(work *collection) error {
	if work.deleted == nil {
		return nil
	}

	held, holds, err := tiering.SweepDeletedTopics(s.node.Context, s.owner, work.ownerID, work.deleted)
	if err != nil {
		return err
	}

	work.topicsSwept = true
	if held != nil {
		work.holds = holds
		work.holdsLoaded = true
		work.topicsHeld = true
	}

	finished := finishedTopics(work.aged, held)
	if len(finished) == 0 {
		return nil
	}

	ctx, cancel := s.node.Timeout(s.node.Context, replicaTimeout)
	defer cancel()
	return s.Metadata.Commit(ctx, metadata.Command{UpdateBucket: &metadata.UpdateBucket{SweptTopics: finished}})
}

// finishedTopics returns the aged topics that the metadata need no longer list.
func finishedTopics(aged, held []metadata.TopicID) []metadata.TopicID {
	finished := slices.Clone(aged[:max(len(aged)-retainedDeletions, 0)])
	finished = slices.DeleteFunc(finished, func(id metadata.TopicID) bool { return slices.Contains(held, id) })
	return finished[:min(len(finished), maxForgottenTopics)]
}
