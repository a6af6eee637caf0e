package manager

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// source implements backup.Source on the metadata leader, for the duration of one term.
type source struct {
	m    *Manager
	term int32
}

func (s source) isDeposed() bool { return !s.m.node.IsMetaLeader() || s.m.metaTerm() != s.term }

var (
	errDeposed    = errors.New("the metadata leader changed during the backup: retry")
	errNotLeader  = protocol.Errorf(kerr.NotLeaderForPartition, "the partition leader changed")
	errNoMark     = errors.New("the node restarted, the replica was removed or another backup started")
	errPauseEnded = protocol.Errorf(kerr.RequestTimedOut,
		"the cut took longer than %d ms, or the transaction coordinator changed", txn.MaxPauseMS)
)

func (s source) CurrentImage() (*metadata.Image, error) {
	image, err := s.m.currentImage()
	if err == nil && s.isDeposed() {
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

func (s source) Step(ctx context.Context, node metadata.NodeID, r backup.StepRequest) (backup.StepResult, error) {
	return call(ctx, s.m, stepRPC, 2*txn.MaxPauseMS*time.Millisecond, node, r)
}

func (s source) Describe(ctx context.Context, node metadata.NodeID, r backup.DescribeRequest) (backup.Position, error) {
	return call(ctx, s.m, describeRPC, controlTimeout, node, r)
}

func (s source) Upload(ctx context.Context, node metadata.NodeID, r backup.UploadRequest) (backup.UploadResult, error) {
	if s.isDeposed() {
		return backup.UploadResult{}, errDeposed
	}
	return callTransfer(ctx, s.m, uploadRPC, node, r)
}

const (
	// drainPollInterval is the interval between checks for unwritten commit markers.
	drainPollInterval = 2 * time.Millisecond
	// drainTimeoutMS ends the polling well before the pause expires, because another poll would
	// then start a new pause. A commit that is already older is not awaited at all.
	drainTimeoutMS = txn.MaxPauseMS * 3 / 4
)

func (m *Manager) handleStep(ctx context.Context, r backup.StepRequest) (out backup.StepResult, err error) {
	switch r.Step {
	case backup.StepCheck:
		out.Failures = m.awaitBarriers(ctx, r.RaftGroups)
	case backup.StepPause:
		out = m.pauseCommits(ctx, r)
	case backup.StepMark:
		out.Failures = m.markLogs(ctx, r)
	case backup.StepResume:
		out.Failures = m.onCoordinators(ctx, r, func(now int64, c *txn.Coordinator) *protocol.Error {
			if !c.ResumeCommits(now, r.Token) {
				return errPauseEnded
			}
			return nil
		})
	case backup.StepRelease:
		m.marks.release(r.Token)
	default:
		err = fmt.Errorf("unknown backup step %q", r.Step)
	}
	return out, err
}

// pauseCommits pauses the coordinators and waits for the markers of their recent commits.
func (m *Manager) pauseCommits(ctx context.Context, r backup.StepRequest) backup.StepResult {
	deadline := m.node.Now().Add(drainTimeoutMS * time.Millisecond)
	for {
		var mu sync.Mutex // The coordinators run concurrently.
		var pending []*txn.PendingMarkers
		recent := false
		failures := m.onCoordinators(ctx, r, func(now int64, c *txn.Coordinator) *protocol.Error {
			if c.PauseCommits(now, r.Token) {
				return nil
			}

			mu.Lock()
			defer mu.Unlock()
			for _, e := range c.PendingCommits() {
				pending = append(pending, e)
				recent = recent || now-e.PrepareTime < drainTimeoutMS
			}
			return nil
		})
		if len(failures) > 0 {
			return backup.StepResult{Failures: failures}
		}

		if !recent || m.node.Now().After(deadline) {
			var unmarked []string
			for _, e := range pending {
				unmarked = append(unmarked, m.options.Markers.UnmarkedTopics(e)...)
			}
			slices.Sort(unmarked)
			return backup.StepResult{Unmarked: slices.Compact(unmarked)}
		}

		m.node.Sleep(drainPollInterval)
	}
}

// awaitEach starts an operation for each Raft group and returns the error messages.
func (m *Manager) awaitEach(
	ctx context.Context, groups []storage.RaftGroupID, start func(storage.RaftGroupID, func(*protocol.Error)),
) map[storage.RaftGroupID]string {
	type result struct {
		group storage.RaftGroupID
		err   *protocol.Error
	}

	results := nodectx.NewCollectorExpecting[result](len(groups))
	failures := make(map[storage.RaftGroupID]string, len(groups))
	for _, g := range groups {
		failures[g] = "the partition did not respond in time"
		start(g, func(err *protocol.Error) { results.Add(result{group: g, err: err}) })
	}

	for _, r := range results.Wait(ctx, m.node) {
		delete(failures, r.group)
		if r.err != nil {
			failures[r.group] = r.err.Error()
		}
	}
	return failures
}

// onCoordinators runs step on the request's transaction coordinators. Resuming confirms leadership,
// which proves that no other coordinator existed during the pause.
func (m *Manager) onCoordinators(
	ctx context.Context, r backup.StepRequest, step func(int64, *txn.Coordinator) *protocol.Error,
) map[storage.RaftGroupID]string {
	return m.awaitEach(ctx, r.RaftGroups, func(g storage.RaftGroupID, done func(*protocol.Error)) {
		p := m.node.Image().RaftGroup(g)
		if p == nil {
			done(errNotLeader)
			return
		}
		m.options.Transactions.DoAtPartition(p.Index, r.Step == backup.StepResume,
			func(now int64, c *txn.Coordinator) { done(step(now, c)) }, done)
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

// awaitBarriers waits until the local leaders have applied their logs.
func (m *Manager) awaitBarriers(ctx context.Context, groups []storage.RaftGroupID) map[storage.RaftGroupID]string {
	return m.awaitEach(ctx, groups, func(g storage.RaftGroupID, done func(*protocol.Error)) {
		if ref, v := m.leaderView(g); ref != nil {
			ref.Send(&replica.Barrier{Epoch: v.Epoch, Done: done})
		} else {
			done(errNotLeader)
		}
	})
}

// markLogs records the positions after a barrier, because a follower can serve records before the
// leader applies them. The replicas retain their entries from before the barrier.
func (m *Manager) markLogs(ctx context.Context, r backup.StepRequest) map[storage.RaftGroupID]string {
	retainers := make(map[storage.RaftGroupID]retainer, len(r.RaftGroups))
	for _, g := range r.RaftGroups {
		if ref := m.options.Replicas.Get(g); ref != nil {
			retainers[g] = ref
		}
	}

	if isNew := m.marks.begin(r.Token, m.node.Now(), retainers); isNew {
		m.node.StartTask(func() { m.limitRetention(r.Token) })
	}

	failures := m.awaitBarriers(ctx, r.RaftGroups)
	marks := make(map[storage.RaftGroupID]mark, len(r.RaftGroups))
	for _, g := range r.RaftGroups {
		_, v := m.leaderView(g)
		if v == nil {
			failures[g] = errNotLeader.Error()
		}
		if _, failed := failures[g]; failed {
			continue
		}

		log := v.Log
		log.SetCaches(nil, nil) // Do not retain cached records, and never switch to a newer view.
		marks[g] = mark{epoch: v.Epoch, log: &log, Position: backup.Position{
			Start: v.LogStart, LastStable: v.LastStable, End: v.HighWatermark, Compacted: v.Source().Cleaned.Upto,
			Tiered: v.Remote(),
		}}
	}

	m.marks.add(r.Token, marks)
	return failures
}

// limitRetention lets the replicas reclaim their entries if the disk is low or the cut was
// abandoned. A later upload then fails if its records were deleted.
func (m *Manager) limitRetention(token string) {
	for m.marks.isActive(token, m.node.Now()) && m.options.Space.CheckRestoreSpace() == nil {
		if m.node.Wait(retentionCheckInterval, m.node.Stopping) == 0 {
			return
		}
	}
	m.marks.stopRetaining(token)
}

func (m *Manager) handleDescribe(ctx context.Context, r backup.DescribeRequest) (backup.Position, error) {
	marked, ok := m.marks.get(r.Token, m.node.Now(), r.RaftGroup)
	ref := m.options.Replicas.Get(r.RaftGroup)
	if !ok || ref == nil {
		return backup.Position{}, errNoMark
	}

	isUnchanged := r.Probe+1 == marked.End
	needsNoSegments := max(marked.Start, marked.Tiered.End()) >= marked.End
	m.marks.setUploaded(r.Token, r.RaftGroup, isUnchanged || needsNoSegments)

	marked.ProbeEpoch = ref.View().EpochOf(r.Probe)
	err := await(ctx, m, func(done func(*protocol.Error)) {
		ref.Send(&replica.ConfirmLeadership{Epoch: marked.epoch, Done: done})
	})
	if err != nil || !r.Unpaused {
		return marked.Position, err
	}

	// Commits may have continued during the cut, so the position is consistent only if no
	// transaction was open at the mark or has written to the partition since (ADR 27).
	err = await(ctx, m, func(done func(*protocol.Error)) {
		ref.Send(&replica.Barrier{Epoch: marked.epoch, Done: done})
	})
	marked.InTransaction = marked.LastStable < marked.End
	if err == nil && !marked.InTransaction {
		marked.InTransaction, err = hasTransactionalBatch(ctx, &ref.View().Log, marked.End)
	}
	return marked.Position, err
}

// hasTransactionalBatch reports whether a batch from the given offset onward may belong to a
// transaction.
func hasTransactionalBatch(ctx context.Context, log *logreader.Log, from int64) (bool, error) {
	found := false
	for offset := from; offset < log.HighWatermark && !found; {
		limits := logreader.Limits{
			MaxBytes: remotelog.BlockBytes, MinOne: true, Upto: log.HighWatermark, Class: iosched.Upload,
		}
		chunks, err := log.ReadBlocking(offset, limits)
		err = cmp.Or(err, ctx.Err())
		if err != nil {
			return false, fmt.Errorf("read offset %d: %w", offset, err)
		}

		// Compaction can remove the batches of a transaction, and an empty read proves nothing.
		found = len(chunks) == 0 || log.Source().Cleaned.Upto > from
		offset = logreader.ForEachBatch(chunks, func(b batch.Batch) { found = found || b.Transactional() })
	}
	return found, nil
}

// readSegment builds the requested segment from the replica's current view, or from the view at
// the cut if records were deleted since.
func (m *Manager) readSegment(r backup.UploadRequest) (object []byte, out backup.UploadResult, err error) {
	marked, ok := m.marks.get(r.Token, m.node.Now(), r.RaftGroup)
	ref := m.options.Replicas.Get(r.RaftGroup)
	if !ok || ref == nil {
		return nil, out, errNoMark
	}

	if before := ref.View(); before.LogStart == marked.Start || !marked.retained {
		object, out.Segment, err = buildSegment(&before.Log, r.From, r.To)
		after := ref.View() // A read switches to a newer view if its entries were reclaimed.
		out.LastEpoch = before.EpochOf(out.Segment.End - 1)
		out.Compacted = after.Source().Cleaned.Upto
		if err == nil || after.LogStart <= r.From {
			return object, out, err
		}
	}

	if marked.retained {
		if object, out.Segment, err = buildSegment(marked.log, r.From, r.To); err == nil {
			out.LastEpoch = marked.log.EpochOf(out.Segment.End - 1)
			out.Compacted = marked.Compacted
		}
		return object, out, err
	}
	return nil, backup.UploadResult{Deleted: true}, nil
}

func (m *Manager) handleUpload(ctx context.Context, r backup.UploadRequest) (backup.UploadResult, error) {
	if err := m.checkSupported(); err != nil {
		return backup.UploadResult{}, err
	}

	// On a slow link, one upload can outlast the lease of its cut.
	ctx = objstore.WithProgress(ctx, func(int) { m.marks.renew(r.Token, m.node.Now()) })
	ctx, release, err := m.transfers.acquireSlot(ctx, m.node)
	if err != nil {
		return backup.UploadResult{}, err
	}
	defer release()

	object, out, err := m.readSegment(r)
	if err != nil || out.Deleted {
		return out, err
	}
	m.marks.setUploaded(r.Token, r.RaftGroup, out.Segment.End == r.To)

	m.uploadRate.SetRate(float64(m.node.Setting("backup.upload.max.bytes.per.second").Int()))
	delay := m.uploadRate.Reserve(m.node.Now(), len(object))
	if delay > 0 && m.node.Wait(delay, ctx.Done()) == 0 {
		return out, fmt.Errorf("wait for backup.upload.max.bytes.per.second: %w", ctx.Err())
	}

	out.Segment.Key = r.Key
	out.Segment.Created = m.node.Now().UnixMilli()
	if err := m.repository().Bucket.Put(ctx, r.Key, object); err != nil {
		return out, err
	}
	m.uploadedBytes.Add(int64(len(object)))
	return out, nil
}

// buildSegment encodes a prefix of the offsets [from, to). The segment has no aborted transaction
// index, because it can contain open transactions. A restore derives the index from the markers.
func buildSegment(log *logreader.Log, from, to int64) ([]byte, remotelog.Ref, error) {
	w := remotelog.NewBuilder(from, nil)
	for w.End() < to && w.Size() < segmentBytes {
		offset := w.End()
		limits := logreader.Limits{MaxBytes: remotelog.BlockBytes, MinOne: true, Upto: to, Class: iosched.Upload}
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
