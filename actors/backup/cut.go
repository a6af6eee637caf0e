package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Source is the cluster that a Writer backs up. Its methods are safe for concurrent use and have
// deadlines.
type Source interface {
	// CurrentImage returns an image that contains all changes committed before the call.
	CurrentImage() (*metadata.Image, error)
	Submit(context.Context, metadata.Command) error
	// Leader returns the last known leader of a Raft group.
	Leader(storage.RaftGroupID) (_ metadata.NodeID, known bool)
	Step(context.Context, metadata.NodeID, StepRequest) error
	// Describe returns the position that StepMark recorded, after confirming that the node was the
	// leader then.
	Describe(context.Context, metadata.NodeID, DescribeRequest) (Position, error)
	// Upload writes one segment from the node's replica, which need not be the leader anymore.
	Upload(context.Context, metadata.NodeID, UploadRequest) (UploadResult, error)
}

// Step is a step of the cut protocol. The values are sent between nodes.
type Step string

// Steps in execution order.
const (
	StepPause   Step = "pause"   // pause commit decisions, and wait for the markers of earlier commits
	StepMark    Step = "mark"    // record log positions and postpone compaction
	StepResume  Step = "resume"  // resume commit decisions; fails unless the pause was uninterrupted
	StepRelease Step = "release" // discard the positions and allow compaction
)

// StepRequest applies a step to partitions that one node leads.
type StepRequest struct {
	Token      string                `json:"Token"` // identifies the cut
	Step       Step                  `json:"Step"`
	RaftGroups []storage.RaftGroupID `json:"RaftGroups"`
}

// DescribeRequest requests the position of a partition in a cut.
type DescribeRequest struct {
	Token     string              `json:"Token"`
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Probe     int64               `json:"Probe"` // last offset of the previous backup
}

// Position is the state of a log at the cut.
type Position struct {
	Start      int64              `json:"Start"`
	LastStable int64              `json:"LastStable"`
	End        int64              `json:"End"`
	Compacted  int64              `json:"Compacted"`
	Tiered     remotelog.Manifest `json:"Tiered"`
	ProbeEpoch int32              `json:"ProbeEpoch"` // leader epoch at DescribeRequest.Probe
}

// cut records consistent log positions on the partition leaders. ADR 27 explains why it is correct.
type cut struct {
	runtime actors.Runtime
	source  Source
	token   string
	selects func(topic string) bool

	image   *metadata.Image
	topics  []*metadata.Topic
	leaders map[storage.RaftGroupID]metadata.NodeID
}

// take executes the protocol. before is a recent image. The caller must call release, even after an
// error.
func (c *cut) take(ctx context.Context, before *metadata.Image) error {
	var coordinators []*metadata.Topic
	if t := before.Topics[metadata.TransactionState]; t != nil {
		coordinators = append(coordinators, t)
	}
	// Do not delay commits for a cut that cannot succeed.
	if err := c.findLeaders(append(c.selectTopics(before), coordinators...)); err != nil {
		return err
	}
	err := c.broadcast(ctx, StepPause, coordinators)
	if err == nil {
		err = c.mark(ctx)
	}
	if err = cmp.Or(err, c.broadcast(context.WithoutCancel(ctx), StepResume, coordinators)); err != nil {
		return err
	}
	after, err := c.source.CurrentImage()
	if err == nil && !slices.Equal(coordinatorGroups(before), coordinatorGroups(after)) {
		return errors.New("the set of transaction coordinators changed during the cut")
	}
	return err
}

func coordinatorGroups(image *metadata.Image) (groups []storage.RaftGroupID) {
	if t := image.Topics[metadata.TransactionState]; t != nil {
		for _, p := range t.Partitions {
			groups = append(groups, p.RaftGroup)
		}
	}
	return groups
}

// mark records the positions while commits are paused. The image is read during the pause, so that
// it contains every partition of every committed transaction. Consumer offsets are marked first, so
// that they never exceed the data.
func (c *cut) mark(ctx context.Context) error {
	for _, internal := range []bool{true, false} {
		image, err := c.source.CurrentImage()
		if err != nil {
			return err
		}
		topics := slices.DeleteFunc(c.selectTopics(image), func(t *metadata.Topic) bool {
			// A topic whose restore finished after the first pass has no offsets in this cut.
			return t.Internal != internal || c.image != nil && c.image.ByID[t.ID] != nil && c.image.ByID[t.ID].Restoring
		})
		if err := c.findLeaders(topics); err != nil {
			return err
		}
		c.image, c.topics = image, append(c.topics, topics...)
		if err := c.broadcast(ctx, StepMark, topics); err != nil {
			return err
		}
	}
	slices.SortFunc(c.topics, func(a, b *metadata.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

func (c *cut) release(ctx context.Context) {
	_ = c.broadcast(context.WithoutCancel(ctx), StepRelease, c.topics) // Compaction also resumes after a timeout.
}

func (c *cut) selectTopics(image *metadata.Image) (topics []*metadata.Topic) {
	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		t := image.Topics[name]
		if name != metadata.TransactionState && !t.Restoring && (t.Internal || c.selects(name)) {
			topics = append(topics, t)
		}
	}
	return topics
}

func (c *cut) findLeaders(topics []*metadata.Topic) error {
	if c.leaders == nil {
		c.leaders = make(map[storage.RaftGroupID]metadata.NodeID)
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			node, known := c.source.Leader(p.RaftGroup)
			if !known {
				return fmt.Errorf("partition %s-%d has no leader: run `troupe cluster status`", p.Topic, p.Index)
			}
			c.leaders[p.RaftGroup] = node
		}
	}
	return nil
}

// broadcast sends a step to all leaders of the topics, even if some requests fail.
func (c *cut) broadcast(ctx context.Context, step Step, topics []*metadata.Topic) error {
	groups := make(map[metadata.NodeID][]storage.RaftGroupID)
	for _, t := range topics {
		for _, p := range t.Partitions {
			node := c.leaders[p.RaftGroup]
			groups[node] = append(groups[node], p.RaftGroup)
		}
	}
	errs := make([]error, len(groups))
	var calls []func()
	for i, node := range slices.Sorted(maps.Keys(groups)) {
		calls = append(calls, func() {
			if err := c.source.Step(ctx, node, StepRequest{c.token, step, groups[node]}); err != nil {
				errs[i] = fmt.Errorf("cut step %q on node %d: %w", step, node, err)
			}
		})
	}
	actors.RunConcurrently(c.runtime, calls...)
	return cmp.Or(errs...)
}
