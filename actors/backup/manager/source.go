package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// source implements backup.Source on the metadata leader.
type source struct{ m *Manager }

var (
	errDeposed        = errors.New("the metadata leader changed during the backup: retry")
	errNotLeader      = protocol.Errorf(kerr.NotLeaderForPartition, "the partition leader changed")
	errNoMark         = errors.New("the node restarted, the replica was removed or another backup started")
	errMarkersPending = protocol.Errorf(kerr.ConcurrentTransactions,
		"a committed transaction is still waiting for its markers: run `troupe txn list`")
	errPauseEnded = protocol.Errorf(kerr.RequestTimedOut,
		"the cut took longer than %d ms, or the transaction coordinator changed", txn.MaxPauseMS)
)

func (s source) CurrentImage() (*metadata.Image, error) {
	image, err := s.m.currentImage()
	if err == nil && !s.m.node.IsMetaLeader() {
		return nil, errDeposed
	}
	return image, err
}

func (s source) Submit(ctx context.Context, c metadata.Command) error {
	return target{m: s.m}.Submit(ctx, c)
}

func (s source) Leader(group storage.RaftGroupID) (metadata.NodeID, bool) {
	l := s.m.options.Leaders.LeaderOf(group)
	return l.Node, l.Known && s.m.node.Alive(l.Node)
}

func (s source) Step(ctx context.Context, node metadata.NodeID, r backup.StepRequest) error {
	_, err := call(ctx, s.m, stepRPC, 2*txn.MaxPauseMS*time.Millisecond, node, r)
	return err
}

func (s source) Describe(ctx context.Context, node metadata.NodeID, r backup.DescribeRequest) (backup.Position, error) {
	return call(ctx, s.m, describeRPC, controlTimeout, node, r)
}

func (s source) Upload(ctx context.Context, node metadata.NodeID, r backup.UploadRequest) (backup.UploadResult, error) {
	if !s.m.node.IsMetaLeader() {
		return backup.UploadResult{}, errDeposed
	}
	return call(ctx, s.m, uploadRPC, transferTimeout, node, r)
}

// drainPollInterval is the interval between checks for unwritten commit markers.
const drainPollInterval = 2 * time.Millisecond

func (m *Manager) handleStep(ctx context.Context, r backup.StepRequest) (_ rpc.Empty, err error) {
	switch r.Step {
	case backup.StepPause:
		// Stop polling well before the pause expires, because another poll would then start a new
		// pause.
		deadline := m.node.Now().Add(txn.MaxPauseMS * time.Millisecond * 3 / 4)
		for {
			err = m.onCoordinators(ctx, r, (*txn.Coordinator).PauseCommits, errMarkersPending)
			if !errors.Is(err, errMarkersPending) || m.node.Now().After(deadline) {
				break
			}
			m.node.Sleep(drainPollInterval)
		}
	case backup.StepMark:
		err = m.markLogs(ctx, r)
	case backup.StepResume:
		err = m.onCoordinators(ctx, r, (*txn.Coordinator).ResumeCommits, errPauseEnded)
	case backup.StepRelease:
		m.marks.release(r.Token)
	default:
		err = fmt.Errorf("unknown backup step %q", r.Step)
	}
	return rpc.Empty{}, err
}

// awaitEach starts an operation for each Raft group and returns the first error.
func (m *Manager) awaitEach(
	ctx context.Context, groups []storage.RaftGroupID, start func(storage.RaftGroupID, func(*protocol.Error)),
) error {
	type result struct {
		group storage.RaftGroupID
		err   *protocol.Error
	}
	results := nodectx.NewCollectorExpecting[result](len(groups))
	for _, g := range groups {
		start(g, func(err *protocol.Error) { results.Add(result{g, err}) })
	}
	finished := make(map[storage.RaftGroupID]bool, len(groups))
	for _, r := range results.Wait(ctx, m.node) {
		if finished[r.group] = true; r.err != nil {
			return fmt.Errorf("partition %s: %w", m.node.RaftGroupName(r.group), r.err)
		}
	}
	for _, g := range groups {
		if !finished[g] {
			return fmt.Errorf("partition %s did not respond in time", m.node.RaftGroupName(g))
		}
	}
	return nil
}

// onCoordinators runs step on the request's transaction coordinators, and returns failure if any
// call returns false. Resuming confirms leadership, which proves that no other coordinator existed
// during the pause.
func (m *Manager) onCoordinators(
	ctx context.Context, r backup.StepRequest, step func(*txn.Coordinator, int64, string) bool, failure *protocol.Error,
) error {
	return m.awaitEach(ctx, r.RaftGroups, func(g storage.RaftGroupID, done func(*protocol.Error)) {
		p := m.node.Image().RaftGroup(g)
		if p == nil {
			done(errNotLeader)
			return
		}
		m.options.Transactions.DoAtPartition(p.Index, r.Step == backup.StepResume, func(now int64, c *txn.Coordinator) {
			if step(c, now, r.Token) {
				done(nil)
			} else {
				done(failure)
			}
		}, done)
	})
}

// leaderView returns the local replica and its view, or nil if the replica is not the leader.
func (m *Manager) leaderView(group storage.RaftGroupID) (*replica.Ref, *replica.View) {
	if ref := m.options.Replicas.Get(group); ref != nil {
		if v := ref.View(); v.Role == replica.Leader {
			return ref, v
		}
	}
	return nil, nil
}

// markLogs records the positions after a barrier, because a follower can serve records before the
// leader applies them.
func (m *Manager) markLogs(ctx context.Context, r backup.StepRequest) error {
	err := m.awaitEach(ctx, r.RaftGroups, func(g storage.RaftGroupID, done func(*protocol.Error)) {
		if ref, v := m.leaderView(g); ref != nil {
			ref.Send(&replica.Barrier{Epoch: v.Epoch, Done: done})
		} else {
			done(errNotLeader)
		}
	})
	if err != nil {
		return err
	}
	marks := make(map[storage.RaftGroupID]mark, len(r.RaftGroups))
	for _, g := range r.RaftGroups {
		_, v := m.leaderView(g)
		if v == nil {
			return fmt.Errorf("partition %s: %w", m.node.RaftGroupName(g), errNotLeader)
		}
		marks[g] = mark{epoch: v.Epoch, Position: backup.Position{
			Start: v.LogStart, LastStable: v.LastStable, End: v.HighWatermark, Compacted: v.Source().Cleaned.Upto,
			Tiered: v.Remote(),
		}}
	}
	m.marks.add(r.Token, m.node.Now(), marks)
	return nil
}

func (m *Manager) handleDescribe(ctx context.Context, r backup.DescribeRequest) (backup.Position, error) {
	k, ok := m.marks.get(r.Token, m.node.Now(), r.RaftGroup)
	ref := m.options.Replicas.Get(r.RaftGroup)
	if !ok || ref == nil {
		return backup.Position{}, errNoMark
	}
	m.marks.setUploaded(r.Token, r.RaftGroup, r.Probe+1 == k.End)
	k.ProbeEpoch = ref.View().EpochOf(r.Probe)
	return k.Position, await(ctx, m, func(done func(*protocol.Error)) {
		ref.Send(&replica.ConfirmLeadership{Epoch: k.epoch, Done: done})
	})
}

func (m *Manager) handleUpload(ctx context.Context, r backup.UploadRequest) (out backup.UploadResult, _ error) {
	release, err := m.acquireTransfer(ctx)
	if err != nil {
		return out, err
	}
	defer release()
	_, ok := m.marks.get(r.Token, m.node.Now(), r.RaftGroup)
	ref := m.options.Replicas.Get(r.RaftGroup)
	if !ok || ref == nil {
		return out, errNoMark
	}
	before := ref.View()
	object, segment, err := buildSegment(&before.Log, r.From, r.To)
	after := ref.View() // A read switches to a newer view if its entries were reclaimed.
	if err != nil {
		if out.Deleted = after.LogStart > r.From; out.Deleted {
			err = nil
		}
		return out, err
	}
	m.marks.setUploaded(r.Token, r.RaftGroup, segment.End == r.To)
	m.uploadRate.SetRate(float64(m.node.Setting("backup.upload.max.bytes.per.second").Int()))
	delay := m.uploadRate.Reserve(m.node.Now(), len(object))
	if delay > 0 && m.node.Wait(delay, ctx.Done()) == 0 {
		return out, fmt.Errorf("wait for backup.upload.max.bytes.per.second: %w", ctx.Err())
	}
	segment.Key, segment.Created = r.Key, m.node.Now().UnixMilli()
	if err := m.repository().Bucket.Put(ctx, r.Key, object); err != nil {
		return out, err
	}
	m.uploadedBytes.Add(int64(len(object)))
	return backup.UploadResult{
		Segment: segment, LastEpoch: before.EpochOf(segment.End - 1), Compacted: after.Source().Cleaned.Upto,
	}, nil
}

// buildSegment encodes a prefix of the offsets [from, to). The segment has no aborted transaction
// index, because it can contain open transactions. A restore derives the index from the markers.
func buildSegment(log *logreader.Log, from, to int64) ([]byte, remotelog.Ref, error) {
	w := remotelog.NewBuilder(from, nil)
	for w.End() < to && w.Size() < segmentBytes {
		offset := w.End()
		limits := logreader.Limits{MaxBytes: remotelog.BlockBytes, MinOne: true, Upto: to}
		chunks, err := log.ReadBlocking(offset, limits)
		logreader.ForEachBatch(chunks, func(b batch.Batch) {
			if invalid := b.CheckStored(); invalid != nil {
				err = invalid
			}
			err = cmp.Or(err, w.Add(b))
		})
		if err == nil && w.End() == offset {
			err = errors.New("no batch is readable")
		}
		if err != nil {
			return nil, remotelog.Ref{}, fmt.Errorf("read offset %d: %w", offset, err)
		}
	}
	object, segment := w.Finish(w.End(), nil)
	return object, segment, nil
}
