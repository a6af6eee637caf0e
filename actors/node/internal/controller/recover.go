package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// PlanRecovery tells how the cluster would go on if the given nodes were lost for good. All others
// must be up, and none of the lost. None need be: disks lose replicas of nodes that live. If one of
// those has lost __meta, the plan is for __meta alone, and another one for the rest.
func (o *Operator) PlanRecovery(ctx context.Context, lost []metadata.NodeID) (recovery.Plan, error) {
	survivors, err := o.Hosting.Survivors()
	if err != nil {
		return recovery.Plan{}, fmt.Errorf("node %d does not tell what it has: %w", o.here.ID, err)
	}
	image := o.here.Image() // not of before: a node that has just started knows few others
	if slices.Contains(lost, o.here.ID) {
		return recovery.Plan{}, refused("node %d, which you ask, cannot be among the nodes that are lost", o.here.ID)
	}
	if lost, err = absent(image, lost, o.here.Alive); err != nil {
		return recovery.Plan{}, err
	}
	theirs, blind, err := o.askWhatIsLeft(ctx, image, lost)
	if err != nil {
		return recovery.Plan{}, err
	}
	survivors = append(survivors, theirs...)
	if len(blind) == 0 {
		return recovery.Make(image, lost, survivors), nil
	}
	p := recovery.MakeMeta(image, lost, blind, survivors)
	if len(p.Steps) == 0 {
		return recovery.Plan{}, refused("nodes %v are about to receive the metadata, which their disks have lost: ask again in a while", blind)
	}
	return p, nil
}

// refused is why there is no plan.
func refused(format string, args ...any) error {
	return protocol.Errorf(kerr.InvalidRequest, format, args...)
}

// askWhatIsLeft has all other nodes but the lost ones tell what they have. Those are blind that are
// up and whose disks have lost __meta.
func (o *Operator) askWhatIsLeft(ctx context.Context, image *metadata.Image, lost []metadata.NodeID) (survivors []recovery.Survivor, blind []metadata.NodeID, _ error) {
	for id := range image.Nodes {
		if id == o.here.ID || slices.Contains(lost, id) {
			continue
		}
		theirs, err := replicamgr.LeftQuestion.Call(ctx, o.here.Transport, id, rpc.Empty{})
		switch {
		case err == nil && !slices.ContainsFunc(theirs, knowsMembers):
			return nil, nil, refused("node %d has no metadata yet and does not know what else it has: start it with the build of this node, or, if its disk is gone for good, stop it and name it too", id)
		case err == nil:
			survivors = append(survivors, theirs...)
		case !errors.As(err, new(*transport.RemoteError)):
			return nil, nil, refused("node %d is neither said to be lost nor does it answer: bring it up, for it may have what the others lack, or name it too (%v)", id, err)
		case o.isBlind(ctx, id):
			blind = append(blind, id)
		default:
			return nil, nil, refused("node %d does not tell yet what it has (%v): if its disk is gone for good, stop it and name it too", id, err)
		}
	}
	return survivors, blind, nil
}

// knowsMembers reports whether a survivor is a replica of __meta that is not blank. Every node that
// knows what it has tells of one: builds from before answer without it, when they have opened
// nothing else yet.
func knowsMembers(s recovery.Survivor) bool {
	return s.RaftGroup == metadata.MetaRaftGroup && !s.Blank()
}

func (o *Operator) isBlind(ctx context.Context, id metadata.NodeID) bool {
	is, err := replicamgr.MetaLostQuestion.Call(ctx, o.here.Transport, id, rpc.Empty{})
	return err == nil && is
}

// absent returns which of the nodes that an operator names are lost. One that was before, and is
// back with another disk, is not: it is asked as all others are. Were it refused, a recovery that
// broke off could not be finished.
func absent(i *metadata.Image, named []metadata.NodeID, alive func(metadata.NodeID) bool) (lost []metadata.NodeID, _ error) {
	for _, id := range named {
		back := slices.ContainsFunc(i.Recoveries, func(r metadata.Recovery) bool { return slices.Contains(r.Lost, id) })
		switch {
		case i.Nodes[id] == nil:
			return nil, protocol.Errorf(kerr.InvalidRequest, "there is no node %d in the cluster", id)
		case !alive(id):
			lost = append(lost, id)
		case !back:
			return nil, protocol.Errorf(kerr.InvalidRequest, "node %d is up: a node that is recovered without must never come back, so stop it for good first", id)
		}
	}
	return lost, nil
}

// Recover carries a plan out, if it is still the one that the operator saw. Once begun it goes on,
// whether or not the operator waits for it: half of it done, the lost nodes might be let in again.
func (o *Operator) Recover(ctx context.Context, lost []metadata.NodeID, id string) (recovery.Plan, error) {
	p, err := o.PlanRecovery(ctx, lost)
	switch {
	case err != nil:
		return p, err
	case len(p.Steps) == 0:
		return p, protocol.Errorf(kerr.InvalidRequest, "there is nothing to recover: every shard that is left has a majority")
	case p.ID != id:
		return p, protocol.Errorf(kerr.InvalidRequest, "the cluster is not as it was when you were asked: look at the plan again")
	}
	return p, o.recoverBy(ctx, p, o.Submit)
}

const (
	// recoverWithin and forceWithin bound a recovery: so long, and so much longer for each shard.
	recoverWithin = time.Minute
	forceWithin   = time.Second
)

// submitter has a command committed by the metadata.
type submitter func(context.Context, metadata.Command) (metadata.Result, error)

// recoverBy carries a plan out beside the caller, who waits for it no longer than ctx.
func (o *Operator) recoverBy(ctx context.Context, p recovery.Plan, submit submitter) error {
	if !o.recovering.CompareAndSwap(false, true) {
		return protocol.Errorf(kerr.InvalidRequest, "a recovery is under way: look at the plan again in a while")
	}
	var failed error
	done := make(chan struct{})
	if !o.here.StartTask(func() {
		defer close(done)
		defer o.recovering.Store(false)
		within, cancel := o.here.Timeout(o.here.Context, recoverWithin+time.Duration(len(p.Steps))*forceWithin)
		defer cancel()
		if failed = o.recoverAll(within, p, submit); failed != nil {
			o.here.Log.Error("not all was recovered", "error", failed)
		}
	}) {
		return nodectx.ErrStopping
	}
	if o.here.Wait(actors.Forever, done, ctx.Done()) != 0 {
		return protocol.Errorf(kerr.RequestTimedOut, "the recovery takes longer, and goes on: look at the plan again in a while")
	}
	return failed
}

// recoverAll has every shard of a plan go on: __meta first, which then buries the lost nodes before
// anything else goes on without them. Were that last, and came to nothing, no later try would do
// it: there would be nothing left to recover. What breaks off after it is finished by another try.
func (o *Operator) recoverAll(ctx context.Context, p recovery.Plan, submit submitter) error {
	steps, r := p.Steps, o.recordOf(p)
	if steps[0].RaftGroup == metadata.MetaRaftGroup {
		if err := o.recoverMeta(ctx, steps[0], r); err != nil {
			return fmt.Errorf("the metadata was not recovered, and nothing else was tried: %w", err)
		}
		steps = steps[1:]
	}
	if err := o.record(ctx, r, submit); err != nil {
		return fmt.Errorf("the record of the recovery was not made, and no partition was tried: %w", err)
	}
	var failed []string
	for _, s := range steps {
		if err := o.Hosting.ForceAt(ctx, s); err != nil {
			failed = append(failed, fmt.Sprintf("%s: %v", s.Name, err))
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("not all was recovered, look again: %s", strings.Join(failed, "; "))
	}
	return nil
}

// recordedWithin is how long the record is waited for that __meta went on with: about as long as
// this node takes to learn of it. A build that does not know of such records makes none.
const recordedWithin = 10 * time.Second

// recoverMeta has __meta go on with the record of the recovery in its log: there is no moment at
// which the lost nodes have no majority any more and are not buried.
func (o *Operator) recoverMeta(ctx context.Context, s recovery.Step, r metadata.Recovery) error {
	data, err := (&metadata.Command{RecordRecovery: &metadata.RecordRecovery{Recovery: r}}).Encode()
	if err != nil {
		return err
	}
	s.Then = [][]byte{data}
	if err := o.Hosting.ForceAt(ctx, s); err != nil {
		return err
	}
	if err := o.here.WaitUntil(ctx, o.Leaders.News(), func() bool { return o.here.MetaLeader() >= 0 }); err != nil {
		return err
	}
	within, cancel := o.here.Timeout(ctx, recordedWithin)
	defer cancel()
	// if it does not come it is told
	_ = o.here.WaitUntil(within, &o.here.ImageChanged, func() bool { return recorded(o.here.Image(), r) })
	return nil
}

// recorded reports whether an image has the record of a recovery.
func recorded(i *metadata.Image, r metadata.Recovery) bool {
	return slices.ContainsFunc(i.Recoveries, func(is metadata.Recovery) bool { return is.At == r.At && slices.Equal(is.Lost, r.Lost) })
}

// recordOf is what the metadata keeps of a plan that is carried out.
func (o *Operator) recordOf(p recovery.Plan) metadata.Recovery {
	r := metadata.Recovery{At: o.here.Now().UnixMilli(), Lost: p.Lost, Gone: p.Gone}
	for _, s := range p.Steps {
		r.RaftGroups = append(r.RaftGroups, metadata.RecoveredRaftGroup{RaftGroup: s.RaftGroup, Name: s.Name, Node: s.Node, HighWatermark: s.HighWatermark})
	}
	return r
}

// record keeps in the metadata what is done, and that the lost nodes' disks never come back. Where
// the outcome is not known it is told again: twice is better than never.
func (o *Operator) record(ctx context.Context, r metadata.Recovery, submit submitter) error {
	for !recorded(o.here.Image(), r) {
		result, err := submit(ctx, metadata.Command{RecordRecovery: &metadata.RecordRecovery{Recovery: r}})
		switch {
		case err == nil && result.Err != nil:
			return result.Err
		case err == nil || ctx.Err() != nil:
			return err
		}
		o.here.Sleep(submitRetry)
	}
	return nil
}
