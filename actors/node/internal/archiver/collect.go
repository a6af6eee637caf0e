package archiver

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// holdPollIntervals is the number of intervals between checks for released holds, while holds
// protect any object.
const holdPollIntervals = 10

const (
	// retainedDeletions is the number of deleted topics that remain in the metadata after their
	// sweep, so that later sweeps find the uploads of a node that was paused or isolated.
	retainedDeletions = 256
	// maxForgottenTopics bounds the size of a metadata command.
	maxForgottenTopics = 1024
)

// collector deletes unneeded objects. It contacts the bucket only after an event that can have made
// objects obsolete.
type collector struct {
	*Archiver
	holds    tiering.Holds // as last loaded
	holdsDue int64         // pass of the next check for released holds

	// State of the sweep for deleted topics, which runs on the metadata leader.
	topicsSwept  []metadata.TopicID
	topicsAging  []metadata.TopicID // await a second sweep, which finds the uploads that were in flight
	topicsDue    int64              // pass of that sweep
	topicsHeldBy tiering.Holds
}

func (c *collector) collect() error {
	pass := c.pass.Add(1)
	c.mu.Lock()
	partitions := c.sortedLocked()
	c.mu.Unlock()
	isHeld := func(p *ledPartition) bool { return p.heldBy != nil }
	if pass >= c.holdsDue && (c.topicsHeldBy != nil || slices.ContainsFunc(partitions, isHeld)) {
		if err := c.loadHolds(); err != nil {
			return err
		}
		c.holdsDue = pass + holdPollIntervals
	}
	return cmp.Or(c.sweepPartitions(partitions, pass), c.sweepTopics(pass))
}

func (c *collector) loadHolds() error {
	holds, err := tiering.LoadHolds(c.node.Context, c.node.Bucket)
	if err == nil {
		c.holds = holds
	}
	return err
}

// planSweep captures the state of a partition and reports whether it needs a sweep.
func (c *collector) planSweep(p *ledPartition, pass int64) (_ tiering.Sweep, due bool) {
	c.mu.Lock()
	decided, orphansDue := p.decided, p.orphansDue.Load()
	c.mu.Unlock()
	v := p.leaderView() // Read after decided, so that it reflects the decided uploads.
	if v == nil || v.HighWatermark == 0 {
		return tiering.Sweep{}, false
	}
	released := p.heldBy != nil && !slices.Equal(p.heldBy, c.holds.Under(p.dir))
	s := tiering.Sweep{Dir: p.dir, Manifest: v.Remote(), LogStart: v.LogStart, Epoch: p.epoch, Decided: decided}
	// Without a manifest, the directory contains only garbage, so a full listing costs nothing
	// extra.
	s.Orphans = pass >= orphansDue && p.orphansSwept < orphansDue || released && len(s.Manifest) == 0
	return s, s.Orphans || released || v.LogStart > p.sweptTo
}

func (c *collector) sweepPartitions(partitions []*ledPartition, pass int64) (firstErr error) {
	var due []*ledPartition
	var sweeps []tiering.Sweep
	for _, p := range partitions {
		if s, ok := c.planSweep(p, pass); ok {
			due, sweeps = append(due, p), append(sweeps, s)
		}
	}
	if len(due) == 0 {
		return nil
	}
	if err := c.loadHolds(); err != nil {
		return err
	}
	for i, p := range due {
		held, err := sweeps[i].Run(c.node.Context, c.owner, c.holds)
		if firstErr = cmp.Or(firstErr, err); err != nil {
			continue
		}
		if sweeps[i].Orphans {
			p.orphansSwept, p.orphansHeld = pass, held
		}
		p.sweptTo = sweeps[i].LogStart
		if !held && !p.orphansHeld {
			p.heldBy = nil
		} else if p.heldBy = c.holds.Under(p.dir); p.heldBy == nil {
			p.orphansSwept = 0 // Repeats the orphan sweep, because the last hold was released.
		}
	}
	return firstErr
}

func (c *collector) sweepTopics(pass int64) error {
	image := c.node.Image()
	deleted := image.Bucket.DeletedTopics
	if !c.node.IsMetaLeader() || len(deleted) == 0 {
		c.topicsSwept, c.topicsAging, c.topicsHeldBy = nil, nil, nil
		return nil
	}
	changed, repeat := !slices.Equal(deleted, c.topicsSwept), c.topicsAging != nil && pass >= c.topicsDue
	if !changed && !repeat && (c.topicsHeldBy == nil || slices.Equal(c.topicsHeldBy, c.holds)) {
		return nil
	}
	held, holds, err := tiering.SweepDeletedTopics(c.node.Context, c.owner, image.BucketOwnerID(), deleted)
	if err != nil {
		return err
	}
	if c.topicsSwept, c.topicsHeldBy = deleted, nil; held != nil {
		c.holds, c.topicsHeldBy = holds, holds
	}
	if aged := c.topicsAging; repeat {
		c.topicsAging, changed = nil, !slices.Equal(aged, deleted)
		err = c.forgetTopics(aged, held)
	}
	if changed && c.topicsAging == nil {
		c.topicsAging, c.topicsDue = deleted, pass+c.orphanDelay()
	}
	return err
}

// forgetTopics removes deleted topics without objects from the metadata, except for the latest.
func (c *collector) forgetTopics(swept, held []metadata.TopicID) error {
	swept = slices.Clone(swept[:max(len(swept)-retainedDeletions, 0)])
	swept = slices.DeleteFunc(swept, func(id metadata.TopicID) bool { return slices.Contains(held, id) })
	if len(swept) == 0 {
		return nil
	}
	ctx, cancel := c.node.Timeout(c.node.Context, replicaTimeout)
	defer cancel()
	update := &metadata.UpdateBucket{SweptTopics: swept[:min(len(swept), maxForgottenTopics)]}
	return c.Submit(ctx, metadata.Command{UpdateBucket: update})
}
