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
	Step(context.Context, metadata.NodeID, StepRequest) (StepResult, error)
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
	StepCheck   Step = "check"   // confirm that the logs can be marked, before any commit is delayed
	StepPause   Step = "pause"   // pause commit decisions, and wait for the markers of earlier commits
	StepMark    Step = "mark"    // record log positions, and postpone compaction and reclamation
	StepResume  Step = "resume"  // resume commit decisions; fails unless the pause was uninterrupted
	StepRelease Step = "release" // discard the positions, and allow compaction and reclamation
)

// StepRequest applies a step to partitions that one node leads.
type StepRequest struct {
	Token      string                `json:"Token"` // identifies the cut
	Step       Step                  `json:"Step"`
	RaftGroups []storage.RaftGroupID `json:"RaftGroups"`
}

// StepResult is the outcome of a step on one node.
type StepResult struct {
	// Failures contains the error message of each partition on which the step failed.
	Failures map[storage.RaftGroupID]string `json:"Failures,omitempty"`
	// Unmarked lists the topics that may lack a marker of a commit from before StepPause.
	Unmarked []string `json:"Unmarked,omitempty"`
}

// DescribeRequest requests the position of a partition in a cut.
type DescribeRequest struct {
	Token     string              `json:"Token"`
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Probe     int64               `json:"Probe"` // last offset of the previous backup
	// Unpaused requests Position.InTransaction, because commits continued during the cut.
	Unpaused bool `json:"Unpaused,omitempty"`
}

// Position is the state of a log at the cut.
type Position struct {
	Start      int64              `json:"Start"`
	LastStable int64              `json:"LastStable"`
	End        int64              `json:"End"`
	Compacted  int64              `json:"Compacted"`
	Tiered     remotelog.Manifest `json:"Tiered"`
	ProbeEpoch int32              `json:"ProbeEpoch"` // leader epoch at DescribeRequest.Probe
	// InTransaction is set if the log has received a transactional batch since the mark, or had an
	// open transaction then.
	InTransaction bool `json:"InTransaction,omitempty"`
}

var errUnmarked = errors.New("a committed transaction is still waiting for its markers: run `troupe txn list`")

// cut records consistent log positions on the partition leaders.
//
// A restore point must contain each transaction entirely or not at all. Partitions share no clock
// or log order, and a transaction's markers reach them at different times, so neither high
// watermarks nor last stable offsets are consistent by themselves. The cut therefore pauses the
// commit decisions, waits for the markers of earlier commits, and records the positions during the
// pause. Produce, fetch and aborts continue. A pause expires and is not persisted, so StepResume
// must confirm that it was uninterrupted. ADR 27 explains why this is correct.
type cut struct {
	runtime actors.Runtime
	source  Source
	token   string
	CreateOptions
	*failures

	image   *metadata.Image
	topics  []*metadata.Topic // includes the topics that failed
	leaders map[storage.RaftGroupID]metadata.NodeID
	// pauseErr is the reason why commits may have continued. The positions are then consistent only
	// for topics without transactions.
	pauseErr error
}

// take executes the protocol. before is a recent image. The caller must call release, even after an
// error.
func (c *cut) take(ctx context.Context, before *metadata.Image) error {
	c.leaders = make(map[storage.RaftGroupID]metadata.NodeID)
	var coordinators []*metadata.Topic
	state := before.Topics[metadata.TransactionState]
	if state != nil {
		coordinators = append(coordinators, state)
	}

	// Find the unavailable partitions first, so that no commit waits for them.
	checked := append(selectTopics(before, c.Selects), coordinators...)
	c.findLeaders(checked)
	c.broadcast(ctx, StepCheck, c.healthy(checked))
	if err := c.firstIntolerable(checked); err != nil {
		return err
	}

	// Commits wait from here until StepResume, which is sent even after a failure or a
	// cancellation.
	paused := c.healthy(coordinators)
	unmarked := c.broadcast(ctx, StepPause, paused)
	err := c.firstIntolerable(coordinators)
	if err == nil {
		err = c.mark(ctx)
	}
	c.broadcast(context.WithoutCancel(ctx), StepResume, paused)
	if err != nil {
		return err
	}

	for _, t := range c.topics {
		if unmarked[t.Name] {
			c.fail(t, errUnmarked)
		}
	}
	if state != nil {
		c.pauseErr = c.errorOf(state)
	}
	return cmp.Or(c.confirmLayout(before), c.firstIntolerable(slices.Concat(coordinators, c.topics)))
}

// confirmLayout checks that the cut covers every partition that a transaction could have used.
func (c *cut) confirmLayout(before *metadata.Image) error {
	after, err := c.source.CurrentImage()
	if err != nil {
		return err
	}

	if !slices.Equal(coordinatorGroups(before), coordinatorGroups(after)) {
		return errors.New("the set of transaction coordinators changed during the cut")
	}

	// If commits continued, a transaction could have written to a new partition that the cut lacks.
	for _, t := range c.topics {
		if now := after.ByID[t.ID]; c.pauseErr != nil && now != nil && len(now.Partitions) != len(t.Partitions) {
			c.fail(t, errors.New("partitions were added during the cut"))
		}
	}
	return nil
}

func coordinatorGroups(image *metadata.Image) (groups []storage.RaftGroupID) {
	if t := image.Topics[metadata.TransactionState]; t != nil {
		for _, p := range t.Partitions {
			groups = append(groups, p.RaftGroup)
		}
	}
	return groups
}

// markPass orders the marks of a cut, so that a record is marked no later than the records it
// refers to.
type markPass int

const (
	passOffsets markPass = iota // consumer offsets never exceed the data
	passData
	passSchemas // every record has its schema
)

func passOf(t *metadata.Topic) markPass {
	switch {
	case t.Internal:
		return passOffsets
	case t.Name == metadata.Schemas:
		return passSchemas
	}
	return passData
}

// mark records the positions while commits are paused. The image is read during the pause, so that
// it contains every partition of every committed transaction. Each pass reads it again.
func (c *cut) mark(ctx context.Context) error {
	for pass := passOffsets; pass <= passSchemas; pass++ {
		if pass == passSchemas && c.image.Topics[metadata.Schemas] == nil && !c.image.RegistryOwns(metadata.Schemas) {
			break
		}

		image, err := c.source.CurrentImage()
		if err != nil {
			return err
		}
		topics := slices.DeleteFunc(selectTopics(image, c.Selects), func(t *metadata.Topic) bool {
			// A topic whose restore finished after the first pass has no offsets in this cut.
			wasRestoring := c.image != nil && c.image.ByID[t.ID] != nil && c.image.ByID[t.ID].Restoring
			return passOf(t) != pass || wasRestoring
		})

		c.findLeaders(topics)
		c.image = image
		c.topics = append(c.topics, topics...)
		c.broadcast(ctx, StepMark, c.healthy(topics))
	}

	slices.SortFunc(c.topics, func(a, b *metadata.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return nil
}

// release ignores failures, because the nodes also discard their marks after a timeout.
func (c *cut) release(ctx context.Context) {
	c.broadcast(context.WithoutCancel(ctx), StepRelease, c.topics)
}

func selectTopics(image *metadata.Image, selects func(topic string) bool) (topics []*metadata.Topic) {
	for _, name := range slices.Sorted(maps.Keys(image.Topics)) {
		t := image.Topics[name]
		if name == metadata.TransactionState || t.Restoring {
			continue
		}
		if t.Internal || image.RegistryOwns(name) || selects(name) {
			topics = append(topics, t)
		}
	}
	return topics
}

func (c *cut) findLeaders(topics []*metadata.Topic) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if node, known := c.source.Leader(p.RaftGroup); known {
				c.leaders[p.RaftGroup] = node
			} else {
				c.fail(t, fmt.Errorf("partition %s-%d has no leader: run `troupe cluster status`", p.Topic, p.Index))
			}
		}
	}
}

// broadcast sends a step to all known leaders of the topics, and records the failures. It returns
// the union of StepResult.Unmarked.
func (c *cut) broadcast(ctx context.Context, step Step, topics []*metadata.Topic) (unmarked map[string]bool) {
	groups := make(map[metadata.NodeID][]storage.RaftGroupID)
	for _, t := range topics {
		for _, p := range t.Partitions {
			if node, known := c.leaders[p.RaftGroup]; known {
				groups[node] = append(groups[node], p.RaftGroup)
			}
		}
	}

	nodes := slices.Sorted(maps.Keys(groups))
	results := make([]StepResult, len(nodes))
	errs := make([]error, len(nodes))
	var calls []func()
	for i, node := range nodes {
		calls = append(calls, func() {
			req := StepRequest{Token: c.token, Step: step, RaftGroups: groups[node]}
			results[i], errs[i] = c.source.Step(ctx, node, req)
		})
	}
	actors.RunConcurrently(c.runtime, calls...)

	for _, t := range topics {
		for _, p := range t.Partitions {
			node, known := c.leaders[p.RaftGroup]
			if !known {
				continue
			}

			i := slices.Index(nodes, node)
			err := errs[i]
			if message, failed := results[i].Failures[p.RaftGroup]; failed {
				err = errors.New(message)
			}
			if err != nil {
				c.fail(t, fmt.Errorf("cut step %q for %s-%d on node %d: %w", step, p.Topic, p.Index, node, err))
			}
		}
	}

	unmarked = make(map[string]bool)
	for _, r := range results {
		for _, name := range r.Unmarked {
			unmarked[name] = true
		}
	}
	return unmarked
}
