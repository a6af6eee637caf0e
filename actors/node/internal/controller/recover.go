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
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/node/internal/replicamgr"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// PlanRecovery returns a plan to recover from the permanent loss of the given nodes. They must be
// down and all other nodes must be up. lost may be empty, because live nodes can also lose
// replicas. If a live node has lost its metadata replica, the plan covers only the metadata, and
// the partitions need a second plan.
func (ctl *Controller) PlanRecovery(ctx context.Context, lost []metadata.NodeID) (recovery.Plan, error) {
	survivors, err := ctl.ReplicaMgr.Survivors()
	if err != nil {
		return recovery.Plan{}, fmt.Errorf("list surviving replicas on node %d: %w", ctl.nodeCtx.ID, err)
	}

	image := ctl.nodeCtx.Image() // read after Survivors: just after startup the image lacks nodes
	if slices.Contains(lost, ctl.nodeCtx.ID) {
		return recovery.Plan{}, invalidRequestf("node %d is serving this request and cannot be listed as lost",
			ctl.nodeCtx.ID)
	}
	if err := ctl.checkNotIncompatible(lost); err != nil {
		return recovery.Plan{}, err
	}
	lost, err = validateLostNodes(image, lost, ctl.nodeCtx.Alive)
	if err != nil {
		return recovery.Plan{}, err
	}

	remote, withoutMeta, err := ctl.collectSurvivors(ctx, image, lost)
	if err != nil {
		return recovery.Plan{}, err
	}
	survivors = append(survivors, remote...)

	if len(withoutMeta) == 0 {
		return recovery.NewPlan(image, lost, survivors), nil
	}
	// A node without a metadata replica opens no other replica until the metadata has a leader. A
	// plan for the partitions would treat all of that node's replicas as lost.
	p := recovery.NewMetaPlan(image, lost, withoutMeta, survivors)
	if len(p.Steps) == 0 {
		return recovery.Plan{},
			invalidRequestf("nodes %v lost their metadata replicas and are about to rebuild them: retry later",
				withoutMeta)
	}
	return p, nil
}

// invalidRequestf returns a formatted INVALID_REQUEST error.
func invalidRequestf(format string, args ...any) error {
	return protocol.Errorf(kerr.InvalidRequest, format, args...)
}

// collectSurvivors queries all peers that are not lost for their replicas. withoutMeta lists the
// live nodes that have lost their metadata replica.
func (ctl *Controller) collectSurvivors(
	ctx context.Context, image *metadata.Image, lost []metadata.NodeID,
) (survivors []recovery.Survivor, withoutMeta []metadata.NodeID, err error) {
	for id := range image.Nodes {
		if id == ctl.nodeCtx.ID || slices.Contains(lost, id) || ctl.hasNoDisk(image, id) {
			continue
		}

		remote, err := replicamgr.SurvivorsRPC.Call(ctx, ctl.nodeCtx.Transport, id, rpc.Empty{})
		switch {
		case err == nil && !slices.ContainsFunc(remote, isInitializedMetaReplica):
			return nil, nil,
				invalidRequestf("node %d has no metadata yet and cannot list its replicas: wait for it to "+
					"start or, if its disk is permanently lost, stop it and list it as lost", id)
		case err == nil:
			survivors = append(survivors, remote...)
		case !errors.As(err, new(*transport.RemoteError)):
			return nil, nil,
				invalidRequestf("node %d is unreachable but not listed as lost: start it, because it may have the "+
					"latest data, or list it as lost (%v)", id, err)
		case ctl.hasLostMetadata(ctx, id):
			withoutMeta = append(withoutMeta, id)
		default:
			return nil, nil,
				invalidRequestf("node %d cannot list its replicas yet (%v): if its disk is permanently lost, stop it "+
					"and list it as lost", id, err)
		}
	}
	return survivors, withoutMeta, nil
}

// hasNoDisk reports whether a node is down and has not rejoined since its disk was declared lost. The
// operator need not list it again. Without a metadata leader, the image may predate its return.
func (ctl *Controller) hasNoDisk(image *metadata.Image, id metadata.NodeID) bool {
	isRetired := image.IsRetired(id, image.Nodes[id].Incarnation)
	return isRetired && !ctl.nodeCtx.Alive(id) && ctl.nodeCtx.MetaLeader() >= 0
}

// isInitializedMetaReplica reports whether s is a non-blank metadata replica. Every complete
// survivor list includes one.
func isInitializedMetaReplica(s recovery.Survivor) bool {
	return s.RaftGroup == metadata.MetaRaftGroup && !s.IsBlank()
}

func (ctl *Controller) hasLostMetadata(ctx context.Context, id metadata.NodeID) bool {
	lost, err := replicamgr.MetaLostRPC.Call(ctx, ctl.nodeCtx.Transport, id, rpc.Empty{})
	return err == nil && lost
}

// checkNotIncompatible returns an error if one of the nodes runs an incompatible build. It is not
// alive, but has its data, and can form a quorum with other such nodes.
func (ctl *Controller) checkNotIncompatible(nodes []metadata.NodeID) error {
	for _, id := range nodes {
		if version, found := ctl.nodeCtx.IncompatiblePeers()[id]; found {
			return invalidRequestf(
				"node %d is not lost, but runs an incompatible build with %s; see troupe cluster status", id, version)
		}
	}
	return nil
}

// validateLostNodes returns the named nodes that are down, and rejects unknown or live nodes. A
// node that an earlier recovery declared lost and that has rejoined with a new disk is treated as a
// survivor; rejecting it would prevent resuming an interrupted recovery.
func validateLostNodes(
	i *metadata.Image, named []metadata.NodeID, alive func(metadata.NodeID) bool,
) ([]metadata.NodeID, error) {
	var lost []metadata.NodeID
	for _, id := range named {
		previouslyLost := slices.ContainsFunc(i.Recoveries, func(r metadata.Recovery) bool {
			return slices.Contains(r.Lost, id)
		})
		switch {
		case i.Nodes[id] == nil:
			return nil, protocol.Errorf(kerr.InvalidRequest, "node %d does not exist in the cluster", id)
		case !alive(id):
			lost = append(lost, id)
		case !previouslyLost:
			return nil, protocol.Errorf(kerr.InvalidRequest,
				"node %d is up: a node declared lost must never rejoin, so stop it permanently first", id)
		}
	}
	return lost, nil
}

// Recover executes the recovery plan if its ID still matches id, the plan that the operator
// reviewed. Execution continues after ctx is done, because a partial recovery could readmit the
// lost nodes.
//
// Raft has no unclean election, so a group that has permanently lost its majority stays unavailable
// until the lost members are removed by force. The surviving replica with the latest log appends
// that change in a new term, and the other survivors follow through normal replication.
// Acknowledged records beyond that log are lost, so a recovery never starts automatically (ADR 10).
func (ctl *Controller) Recover(ctx context.Context, lost []metadata.NodeID, id string) (recovery.Plan, error) {
	p, err := ctl.PlanRecovery(ctx, lost)
	switch {
	case err != nil:
		return p, err
	case len(p.Steps) == 0 && len(p.Recreations) == 0:
		return p, protocol.Errorf(kerr.InvalidRequest, "nothing to recover: every remaining partition has a quorum")
	case p.ID != id:
		return p, protocol.Errorf(kerr.InvalidRequest,
			"cluster state changed since the plan was created: review the plan again")
	}
	return p, ctl.runRecovery(ctx, p, ctl.Metadata.Submit)
}

const (
	baseRecoveryTimeout     = time.Minute
	recoveryTimeoutPerGroup = time.Second           // for each recovered or recreated Raft group
	queryTimeoutPerGroup    = 20 * time.Millisecond // for each intact group, which a recreation may query
)

// recoveryTimeout returns the maximum duration of executing a plan.
func recoveryTimeout(p recovery.Plan) time.Duration {
	changed := time.Duration(len(p.Steps) + len(p.Recreations))
	return baseRecoveryTimeout + changed*recoveryTimeoutPerGroup + time.Duration(p.Intact)*queryTimeoutPerGroup
}

// submitFunc commits a command to the metadata Raft group.
type submitFunc func(context.Context, metadata.Command) (metadata.Result, error)

// runRecovery executes the plan in a background task and waits until it finishes or ctx is done.
func (ctl *Controller) runRecovery(ctx context.Context, p recovery.Plan, submit submitFunc) error {
	if !ctl.recovering.CompareAndSwap(false, true) {
		return protocol.Errorf(kerr.InvalidRequest, "a recovery is already in progress: review the plan again later")
	}

	var failed error
	done := make(chan struct{})
	started := ctl.nodeCtx.StartTask(func() {
		defer close(done)
		defer ctl.recovering.Store(false)

		timeoutCtx, cancel := ctl.nodeCtx.Timeout(ctl.nodeCtx.Context, recoveryTimeout(p))
		defer cancel()
		failed = ctl.executePlan(timeoutCtx, p, submit)
		if failed != nil {
			ctl.nodeCtx.Log.Error("recovery incomplete", "error", failed)
		}
	})
	if !started {
		return nodectx.ErrStopping
	}

	if ctl.nodeCtx.Wait(actors.Forever, done, ctx.Done()) != 0 {
		return protocol.Errorf(kerr.RequestTimedOut,
			"timed out waiting for the recovery, which continues in the background: review the plan again later")
	}
	return failed
}

// executePlan recovers the metadata Raft group, records the lost disks, and then recovers and
// recreates the partitions. If the record came last and failed, a retry would find nothing to recover
// and never write it. A failure after the record can be retried.
func (ctl *Controller) executePlan(ctx context.Context, p recovery.Plan, submit submitFunc) error {
	steps := p.Steps
	record := ctl.newRecoveryRecord(p)
	stepDownDeadline := ctl.nodeCtx.Now().Add(stepDownTimeout)
	if len(steps) > 0 && steps[0].RaftGroup == metadata.MetaRaftGroup {
		if err := ctl.recoverMeta(ctx, steps[0], record, stepDownDeadline); err != nil {
			return fmt.Errorf("metadata recovery failed; no partition was attempted: %w", err)
		}
		steps = steps[1:]
	}

	if err := ctl.commitRecoveryRecord(ctx, record, submit); err != nil {
		return fmt.Errorf("failed to record the recovery; no partition was attempted: %w", err)
	}

	var failed []string
	for _, s := range steps {
		if err := ctl.forceStep(ctx, s, stepDownDeadline); err != nil {
			failed = append(failed, fmt.Sprintf("%s: %v", s.Name, err))
		}
	}

	// A recreation queries the leaders of the surviving partitions. After a failed step, it could
	// wait for one of them until the recovery times out, and block the retry meanwhile.
	if len(p.Recreations) > 0 && len(failed) == 0 {
		if err := ctl.Recreator.recreate(ctx, p); err != nil {
			failed = append(failed, err.Error())
		}
	}

	if len(failed) > 0 {
		return fmt.Errorf("recovery incomplete, review the plan again: %s", strings.Join(failed, "; "))
	}
	return nil
}

const (
	// stepDownTimeout is the time for the leaders without a quorum to step down. It applies to the
	// whole plan, because all Raft groups lost their quorum before it was created.
	stepDownTimeout       = 20 * time.Second
	stepDownRetryInterval = 100 * time.Millisecond
)

// forceStep executes a recovery step. It waits until the deadline for the replica to lose its leader,
// which takes an election timeout after the loss of the majority. A leader that remains has a quorum,
// so forcing the step would split the Raft group.
func (ctl *Controller) forceStep(ctx context.Context, s recovery.Step, deadline time.Time) error {
	for {
		err := ctl.ReplicaMgr.ForceRecovery(ctx, s)
		if !errors.Is(err, replicamgr.ErrHasLeader) {
			return err
		}

		if ctl.nodeCtx.Now().After(deadline) {
			return fmt.Errorf("%w: check that the lost nodes are stopped", err)
		}
		if ctl.nodeCtx.Wait(stepDownRetryInterval, ctx.Done()) == 0 {
			return ctx.Err()
		}
	}
}

// recoveryRecordTimeout is the time to wait for the record appended by recoverMeta to reach the
// local image.
const recoveryRecordTimeout = 10 * time.Second

// recoverMeta forces recovery of the metadata Raft group and appends the recovery record in the
// same step, so that the lost nodes are removed and marked lost atomically.
func (ctl *Controller) recoverMeta(
	ctx context.Context, s recovery.Step, r metadata.Recovery, stepDownDeadline time.Time,
) error {
	data, err := (&metadata.Command{RecordRecovery: &metadata.RecordRecovery{Recovery: r}}).Encode()
	if err != nil {
		return err
	}
	s.ExtraCommands = [][]byte{data}

	if err := ctl.forceStep(ctx, s, stepDownDeadline); err != nil {
		return err
	}
	if err := ctl.awaitMetaLeader(ctx); err != nil {
		return err
	}

	timeoutCtx, cancel := ctl.nodeCtx.Timeout(ctx, recoveryRecordTimeout)
	defer cancel()
	// On timeout, commitRecoveryRecord submits the record.
	_ = ctl.nodeCtx.WaitUntil(timeoutCtx, &ctl.nodeCtx.ImageChanged, func() bool {
		return hasRecoveryRecord(ctl.nodeCtx.Image(), r)
	})
	return nil
}

// hasRecoveryRecord reports whether the image contains r.
func hasRecoveryRecord(i *metadata.Image, r metadata.Recovery) bool {
	return slices.ContainsFunc(i.Recoveries, func(other metadata.Recovery) bool {
		return other.At == r.At && slices.Equal(other.Lost, r.Lost)
	})
}

// newRecoveryRecord returns the metadata record for a plan.
func (ctl *Controller) newRecoveryRecord(p recovery.Plan) metadata.Recovery {
	r := metadata.Recovery{
		At:            ctl.nodeCtx.Now().UnixMilli(),
		Lost:          p.Lost,
		Recreated:     p.RecreatedNames(),
		Unrecoverable: p.Unrecoverable,
	}
	for _, s := range p.Steps {
		r.RaftGroups = append(r.RaftGroups, metadata.RecoveredRaftGroup{
			RaftGroup: s.RaftGroup, Name: s.Name, Node: s.Node, HighWatermark: s.HighWatermark,
		})
	}
	return r
}

// recordRetryInterval is the delay between attempts to commit a recovery record.
const recordRetryInterval = 50 * time.Millisecond

// commitRecoveryRecord commits r, which permanently bans the lost disks. It retries after an
// unknown outcome, because a duplicate record is safer than a missing one.
func (ctl *Controller) commitRecoveryRecord(ctx context.Context, r metadata.Recovery, submit submitFunc) error {
	for !hasRecoveryRecord(ctl.nodeCtx.Image(), r) {
		result, err := submit(ctx, metadata.Command{RecordRecovery: &metadata.RecordRecovery{Recovery: r}})
		switch {
		case err == nil && result.Err != nil:
			return result.Err
		case err == nil || ctx.Err() != nil:
			return err
		}
		ctl.nodeCtx.Sleep(recordRetryInterval)
	}
	return nil
}
