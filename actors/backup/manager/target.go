package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/component/adminlog"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/sharestate"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// Each step of a restore is retried for retryTimeout, which outlasts elections and short bucket
// outages.
const (
	retryTimeout    = 2 * time.Minute
	minRetryBackoff = 20 * time.Millisecond
	maxRetryBackoff = 2 * time.Second
)

// restoreResult is the response to a restore RPC. RPC errors are transient.
type restoreResult struct {
	End       int64  `json:"End"`
	Permanent string `json:"Permanent,omitempty"` // an error that a retry cannot resolve
}

// permanentError ends the retries of a step.
type permanentError string

func (e permanentError) Error() string { return string(e) }

const errNotRestoring = permanentError("the topic was deleted, or another restore has finished it")

// resultOf converts a handler's outcome.
func resultOf(end int64, err error) (restoreResult, error) {
	isCorrupt := backup.IsDataLoss(err) || protocol.Code(err) == kerr.CorruptMessage.Code
	if isCorrupt || errors.As(err, new(permanentError)) {
		return restoreResult{Permanent: err.Error()}, nil
	}
	return restoreResult{End: end}, err
}

// target implements backup.Target.
type target struct {
	m      *Manager
	budget *topicadmin.Budget // replicas of the topics validated so far

	allowLagging    bool      // see backup.RestoreRequest.AllowLaggingReplicas
	nodesUpDeadline time.Time // end of the wait for nodes that are down
}

func (t target) CurrentImage() (*metadata.Image, error) { return t.m.currentImage() }

func (t target) AcquireBucket(ctx context.Context) (string, error) {
	if err := t.m.checkSupported(); err != nil {
		return "", err
	}
	return t.m.options.Owner.Acquire(ctx)
}

func (t target) FreeBytes(ctx context.Context) (free int64) {
	for _, node := range slices.Sorted(maps.Keys(t.m.node.Image().Nodes)) {
		free += t.m.spaceOf(ctx, node).FreeBytes
	}
	return free
}

func (t target) ValidateTopic(topic backup.NewTopic) error {
	n := newTopic(topic)
	n.Budget = t.budget
	if err := n.Plan(t.m.options.Topics); err != nil || t.allowLagging {
		return err
	}

	// The plan can raise the requested replication factor from 2 to 3.
	return t.checkNodesUp(n.Replicas)
}

func newTopic(t backup.NewTopic) topicadmin.NewTopic {
	return topicadmin.NewTopic{
		Name: t.Name, Partitions: t.Partitions, Replicas: -1, TargetReplicas: t.ReplicationFactor,
		Configs: t.Configs, RestoredFrom: t.Origin, AllowConflicts: t.AllowConflicts,
	}
}

func (t target) CreateTopic(ctx context.Context, topic backup.NewTopic) (metadata.TopicID, error) {
	ctx, cancel := t.m.node.Timeout(ctx, retryTimeout)
	defer cancel()
	return topicadmin.Create(ctx, t.m.options.Topics, newTopic(topic))
}

func (t target) Submit(ctx context.Context, c metadata.Command) error {
	ctx, cancel := t.m.node.Timeout(ctx, retryTimeout)
	defer cancel()
	return t.m.options.Metadata.Commit(ctx, c)
}

// retry repeats step while the topic is being restored.
func (t target) retry(ctx context.Context, id metadata.TopicID, step func(*metadata.Topic) error) error {
	n := t.m.node
	var deadline time.Time // set by the first failure, which may itself be a longer timeout
	for retries := 0; ; retries++ {
		topic := n.Image().ByID[id]
		if topic == nil || !topic.Restoring {
			return errNotRestoring
		}

		err := step(topic)
		deadline = cmp.Or(deadline, n.Now().Add(retryTimeout))
		if err == nil || errors.As(err, new(permanentError)) || n.Now().After(deadline) {
			return err
		}
		if n.Wait(backoff.Delay(retries, minRetryBackoff, maxRetryBackoff), ctx.Done(), n.Stopping) >= 0 {
			return err
		}
	}
}

// callLeader runs one step of a restore on the leader of p.
func (m *Manager) callLeader(
	p *metadata.Partition, step func(leader metadata.NodeID) (restoreResult, error),
) (end int64, err error) {
	l := m.options.Leaders.LeaderOf(p.RaftGroup)
	if !l.Known {
		return 0, fmt.Errorf("partition %s-%d has no leader", p.Topic, p.Index)
	}

	got, err := step(l.Node)
	if got.Permanent != "" {
		return 0, permanentError(got.Permanent)
	}
	return got.End, err
}

func (t target) Import(ctx context.Context, r backup.ImportRequest) (end int64, err error) {
	r.AllowLaggingReplicas = t.allowLagging
	err = t.retry(ctx, r.Topic, func(topic *metadata.Topic) (err error) {
		end, err = t.m.callLeader(topic.Partitions[r.Partition], func(leader metadata.NodeID) (restoreResult, error) {
			return callTransfer(ctx, t.m, importRPC, leader, r)
		})
		return err
	})
	return end, err
}

// internalTopic returns a coordinator topic, which it creates if necessary.
func (t target) internalTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if t.m.node.Image().Topics[name] == nil {
		ctx, cancel := t.m.node.Timeout(ctx, controlTimeout)
		defer cancel()
		if err := topicadmin.EnsureInternal(ctx, t.m.options.Topics, name); err != nil {
			return nil, fmt.Errorf("create %s: %w", name, err)
		}
	}

	if topic := t.m.node.Image().Topics[name]; topic != nil {
		return topic, nil
	}
	return nil, fmt.Errorf("%s is being created", name)
}

func (t target) RestoreGroup(ctx context.Context, r backup.GroupRequest) error {
	return t.retry(ctx, r.Topic, func(restored *metadata.Topic) error {
		// Describing or deleting a share group needs the share coordinators, even without offsets.
		if len(r.SharePartitions) > 0 {
			if _, err := t.internalTopic(ctx, metadata.ShareGroupState); err != nil {
				return err
			}
		}

		topic, err := t.internalTopic(ctx, metadata.ConsumerOffsets)
		if err != nil {
			return err
		}

		p := topic.Partitions[coordination.PartitionOf(string(r.Group), len(topic.Partitions))]
		_, err = t.m.callLeader(p, func(leader metadata.NodeID) (restoreResult, error) {
			return call(ctx, t.m, groupRPC, retryTimeout, leader, r)
		})
		if err == nil {
			change := adminlog.OffsetsSet(string(r.Group)).WithTopics([]string{restored.Name}, "topics", restored.Name)
			adminlog.RequesterOf(ctx).LogChange(change)
		}
		return err
	})
}

func (t target) RestoreShare(ctx context.Context, key sharestate.Key, s sharedelivery.Snapshot) error {
	command := sharestate.Command{Op: sharestate.Restore, Key: key, State: sharestate.State{Snapshot: s}}
	return t.retry(ctx, key.Topic, func(*metadata.Topic) error {
		if _, err := t.internalTopic(ctx, metadata.ShareGroupState); err != nil {
			return err
		}

		ctx, cancel := t.m.node.Timeout(ctx, controlTimeout)
		defer cancel()
		return await(ctx, t.m, func(done func(*kerr.Error)) {
			t.m.options.Shares.ExecuteStateCommand(command, func(_ sharestate.State, err *kerr.Error) { done(err) })
		})
	})
}

func (t target) MergeSchemas(ctx context.Context, r host.MergeRequest) (host.MergeReport, error) {
	return t.m.options.Registry.Merge(ctx, r)
}

// restoringTopic returns a topic that is being restored. A missing topic is a transient error,
// because the local image may be older than the caller's.
func (m *Manager) restoringTopic(id metadata.TopicID) (*metadata.Topic, error) {
	switch t := m.node.Image().ByID[id]; {
	case t == nil:
		return nil, kerr.UnknownTopicID
	case !t.Restoring:
		return nil, errNotRestoring
	default:
		return t, nil
	}
}

func (m *Manager) handleImport(ctx context.Context, r backup.ImportRequest) (restoreResult, error) {
	t, err := m.restoringTopic(r.Topic)
	if err != nil {
		return resultOf(0, err)
	}
	if r.Partition < 0 || int(r.Partition) >= len(t.Partitions) {
		return resultOf(0, kerr.UnknownTopicOrPartition)
	}

	ref, v := m.leaderView(t.Partitions[r.Partition].RaftGroup)
	switch {
	case ref == nil:
		return resultOf(0, errNotLeader)
	case len(r.Adopt) > 0:
		update := partition.RemoteUpdate{Op: partition.RemoteAdopt, Offset: r.LogStart, Refs: r.Adopt}
		err = await(ctx, m, func(done func(*protocol.Error)) {
			ref.Send(&replica.UpdateRemote{Update: update, Epoch: v.Epoch, Done: done})
		})
	default:
		err = m.importBatches(ctx, ref, t.Partitions[r.Partition], r)
	}
	return resultOf(ref.View().HighWatermark, err)
}

func (m *Manager) importBatches(
	ctx context.Context, ref *replica.Ref, p *metadata.Partition, r backup.ImportRequest,
) error {
	repository, err := m.readRepository(r.FromSource)
	if err != nil {
		return permanentError(fmt.Sprintf("node %d: %v", m.node.ID, err))
	}

	changesLog := len(r.Segments) > 0 || r.Finish
	if changesLog && !r.AllowLaggingReplicas {
		if err := m.checkVotersCaughtUp(ctx, p, ref.View()); err != nil {
			return err
		}
	}

	ctx, release, err := m.transfers.acquireSlot(ctx, m.node)
	if err != nil {
		return err
	}
	defer release()

	v := ref.View()
	step, err := repository.PrepareImport(ctx, r, v.HighWatermark)
	if step == nil {
		return err
	}

	if len(step.Batches) > 0 {
		if err := m.checkReplicaSpace(ctx, p); err != nil {
			return err
		}
	}

	err = await(ctx, m, func(done func(*protocol.Error)) {
		ref.Send(&replica.Import{ImportRequest: *step, Epoch: v.Epoch, Done: done})
	})
	if err == nil {
		m.restoredBytes.Add(int64(len(step.Batches)))
	}
	return err
}

// checkReplicaSpace returns a permanent error if a replica of p lacks the disk space for another
// segment. It queries the nodes, because a restore can write gigabytes between their periodic space
// reports. Nodes that do not respond are left to checkVotersCaughtUp.
func (m *Manager) checkReplicaSpace(ctx context.Context, p *metadata.Partition) error {
	for _, node := range p.Nodes() {
		if shortage := m.spaceOf(ctx, node).Shortage; shortage != "" {
			return permanentError(shortage)
		}
	}
	return nil
}

// spaceResult describes a node's disk.
type spaceResult struct {
	FreeBytes int64  `json:"FreeBytes"`
	Shortage  string `json:"Shortage,omitempty"` // reason that the disk cannot accept restored records
}

// spaceOf returns the zero value if the node does not respond.
func (m *Manager) spaceOf(ctx context.Context, node metadata.NodeID) (r spaceResult) {
	if m.node.Alive(node) {
		r, _ = call(ctx, m, spaceRPC, spaceTimeout, node, rpc.Empty{})
	}
	return r
}

func (m *Manager) handleSpace(context.Context, rpc.Empty) (spaceResult, error) {
	r := spaceResult{FreeBytes: max(m.options.Space.Free(), 0)}
	if err := m.options.Space.CheckRestoreSpace(); err != nil {
		r.Shortage = err.Error()
	}
	return r, nil
}

func (m *Manager) handleGroup(ctx context.Context, r backup.GroupRequest) (restoreResult, error) {
	id := string(r.Group)
	err := await(ctx, m, func(done func(*kerr.Error)) {
		m.options.Groups.Do(id, func(now int64, c *group.Coordinator) {
			// Check in the actor, so that a delayed request cannot overwrite the commits of resumed
			// consumers.
			if t, err := m.restoringTopic(r.Topic); err != nil {
				done(kerr.UnknownTopicID)
			} else if err := r.Apply(now, c, t.Name); err != nil {
				done(err)
			} else {
				c.AfterCommit(id, done)
			}
		}, func(err *protocol.Error) { done(err.Kafka) })
	})

	if errors.Is(err, kerr.InconsistentGroupProtocol) || errors.Is(err, kerr.GroupIDNotFound) {
		err = permanentError("a group of another type has the same ID: delete that group")
	}
	return resultOf(0, err)
}
