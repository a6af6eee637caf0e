package archiver

import (
	"cmp"
	"slices"

	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/storage"
)

// holdPollIntervals is the number of intervals between checks for released holds, while holds
// protect any object.
const holdPollIntervals = 10

// collector deletes unneeded objects. It contacts the bucket only after an event that can have made
// objects obsolete.
type collector struct {
	*Archiver
	holds    tiering.Holds // as last loaded
	holdsDue int64         // pass of the next check for released holds

	// State of the sweep for deleted topics, which runs on the metadata leader.
	topics       topicSet
	topicsDue    int64 // pass of the second sweep, which finds the uploads that were in flight
	topicsHeldBy tiering.Holds
}

// topicSet changes whenever a topic is created or deleted.
type topicSet struct {
	count         int
	nextRaftGroup storage.RaftGroupID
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
		held, err := sweeps[i].Run(c.node.Context, c.node.Bucket, c.holds)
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
	if !c.node.IsMetaLeader() || !image.AtLevel8() {
		c.topics, c.topicsHeldBy = topicSet{}, nil
		return nil
	}
	topics := topicSet{len(image.Topics), image.NextRaftGroup}
	repeat := c.topicsDue != 0 && pass >= c.topicsDue
	if topics == c.topics && !repeat && (c.topicsHeldBy == nil || slices.Equal(c.topicsHeldBy, c.holds)) {
		return nil
	}
	heldBy, err := tiering.SweepDeletedTopics(c.node.Context, c.node.Bucket, image.ClusterID, c.currentTopics)
	if err != nil {
		return err
	}
	if c.topicsHeldBy = heldBy; heldBy != nil {
		c.holds = heldBy
	}
	if topics != c.topics {
		c.topics, c.topicsDue = topics, pass+c.orphanDelay()
	} else if repeat {
		c.topicsDue = 0
	}
	return nil
}

// currentTopics returns a predicate for the IDs of the topics that exist according to the metadata
// quorum.
func (c *collector) currentTopics() (func([16]byte) bool, error) {
	err := c.SyncMetadata()
	image := c.node.Image()
	return func(id [16]byte) bool { return image.ByID[id] != nil }, err
}
