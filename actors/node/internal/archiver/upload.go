package archiver

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
)

// replicaTimeout bounds the wait for a replica's response.
const replicaTimeout = 30 * time.Second

var (
	errLeadershipLost = errors.New("this node no longer leads the partition")
	errNoObjectStore  = errors.New("this node has no object store: set object.store.url and restart it")
	errCompacted      = errors.New("compacted topics cannot be tiered: set the topic's cleanup.policy to delete")
)

// archive uploads at most one segment and applies retention. It reports whether another segment may
// be due.
func (a *Archiver) archive(p *ledPartition, now int64) (more bool, _ error) {
	claimed := a.node.Image().Bucket.Claim.Sequence > 0
	t, _ := a.topicOf(p.ref)
	if t == nil {
		return false, errLeadershipLost
	}
	settings := t.Settings()
	plan, err := a.plan(p, settings.Tier, now)
	if err == nil && p.mayOrphan && plan.UploadTo <= plan.UploadFrom {
		// The failed upload will not be repeated. An empty update allows the collector to delete
		// its object.
		err = a.commit(p, partition.RemoteUpdate{Op: partition.RemoteTrimLocal})
	}
	switch {
	case err != nil || !settings.Tier.Enabled && len(plan.Manifest) == 0:
		return false, err
	case !settings.Tier.Enabled && settings.Tier.DeleteOnDisable:
		return false, a.clearRemoteLog(p, settings)
	case a.node.Bucket == nil:
		return false, errNoObjectStore
	}
	var uploadErr error
	if a.isUploadDue(p, settings, plan) {
		if !claimed {
			// Only deletions after the first claim are recorded, so the topic must be looked up again.
			_, err := a.owner.Acquire(a.node.Context)
			return err == nil, cmp.Or(err, a.applyRetention(p, settings, plan, now))
		}
		more, uploadErr = a.uploadSegment(p, settings, plan, now)
		if plan, err = a.plan(p, settings.Tier, now); err != nil {
			return false, err
		}
	}
	if plan.TrimLocalTo > plan.LocalStart {
		err = a.commit(p, partition.RemoteUpdate{Op: partition.RemoteTrimLocal, Offset: plan.TrimLocalTo})
	}
	return more, cmp.Or(uploadErr, err, a.applyRetention(p, settings, plan, now))
}

// request sends a message to the replica and waits until it calls done.
func (a *Archiver) request(p *ledPartition, message func(done func(*protocol.Error)) any) error {
	if p.leaderView() == nil {
		return errLeadershipLost
	}
	var result *protocol.Error
	done := make(chan struct{})
	p.ref.Send(message(func(err *protocol.Error) { result = err; close(done) }))
	switch {
	case a.node.Wait(replicaTimeout, done, a.node.Stopping) != 0:
		return fmt.Errorf("the partition did not commit an update within %s: check its replicas", replicaTimeout)
	case result == nil:
		return nil
	case result.Kafka == kerr.NotLeaderForPartition:
		return errLeadershipLost
	}
	return result
}

func (a *Archiver) plan(p *ledPartition, policy partition.TierPolicy, now int64) (partition.TierPlan, error) {
	var plan partition.TierPlan
	err := a.request(p, func(done func(*protocol.Error)) any {
		return &replica.PlanTiering{Policy: policy, Now: now, Done: func(t partition.TierPlan, err *protocol.Error) {
			plan = t
			done(err)
		}}
	})
	if err != nil {
		return partition.TierPlan{}, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if p.status.PendingBytes = 0; policy.Uploads() {
		p.status.PendingBytes = plan.PendingBytes
	}
	return plan, nil
}

// commit replicates an update. A replica applies updates in order, so success also decides all
// earlier uploads.
func (a *Archiver) commit(p *ledPartition, u partition.RemoteUpdate) error {
	err := a.request(p, func(done func(*protocol.Error)) any {
		return &replica.UpdateRemote{Update: u, Epoch: p.epoch, Done: done}
	})
	if err != nil {
		return err
	}
	ignored := u.Op == partition.RemoteAdd && !slices.Contains(p.ref.View().Remote(), u.Refs[0])
	a.mu.Lock()
	defer a.mu.Unlock()
	p.decided = a.nonce + 1
	if p.mayOrphan || ignored || u.Op == partition.RemoteClear {
		p.mayOrphan = false
		a.scheduleOrphanSweep(p)
	}
	return nil
}

func (a *Archiver) targetBytes(s *metadata.TopicSettings) int64 {
	return min(s.Policy.SegmentBytes, a.segmentBytes())
}

// isUploadDue reports whether the eligible records fill a segment, have waited for segment.ms or
// block local retention.
func (a *Archiver) isUploadDue(p *ledPartition, s *metadata.TopicSettings, plan partition.TierPlan) bool {
	now := a.node.Now()
	if plan.UploadTo <= plan.UploadFrom {
		p.pendingSince = time.Time{}
		return false
	}
	if p.pendingSince.IsZero() {
		p.pendingSince = now
	}
	return plan.Overdue || plan.UploadBytes >= a.targetBytes(s) ||
		now.Sub(p.pendingSince).Abs().Milliseconds() >= s.Policy.SegmentMS
}

// uploadSegment uploads and commits the next segment, unless the rate limit denies it. It reports
// whether another upload may follow.
func (a *Archiver) uploadSegment(
	p *ledPartition, s *metadata.TopicSettings, plan partition.TierPlan, now int64,
) (more bool, _ error) {
	if s.Policy.Compact {
		return false, errCompacted
	}
	if err := a.requireSharedBucket(p.ref.RaftGroup); err != nil {
		return false, err
	}
	if children := plan.Manifest.NextPage(); children != nil {
		object, page := remotelog.EncodePage(children)
		a.chargeRate(len(object))
		err := a.addObject(p, object, page)
		return err == nil, err
	}
	size := int(a.targetBytes(s))
	if !a.reserveRate(p, size) {
		return false, nil
	}
	buf, _ := a.buffers.Get().(*[]byte)
	if need := min(size, int(plan.UploadBytes)); buf == nil || cap(*buf) < need {
		buf = new(make([]byte, 0, need+need/4))
	}
	object, segment, err := tiering.BuildSegment(&p.ref.View().Log, plan.UploadFrom, plan.UploadTo, size, *buf)
	a.chargeRate(len(object) - size)
	if protocol.Code(err) == kerr.OffsetOutOfRange.Code {
		return false, nil // The records were deleted concurrently.
	}
	if err != nil {
		return false, err
	}
	segment.Created = max(now, a.node.Now().UnixMilli())
	if err := a.addObject(p, object, segment); err != nil {
		return false, err // The storage client may still read the buffer.
	}
	a.buffers.Put(&object)
	if more = segment.End < plan.UploadTo; !more {
		p.pendingSince = time.Time{}
	}
	return more, nil
}

// nextNonce returns an increasing number for object keys.
func (a *Archiver) nextNonce() uint64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	// The time distinguishes clusters that were cloned from the same disks, which can reach the
	// same epoch.
	a.nonce = max(a.nonce+1, uint64(max(a.node.Now().UnixNano(), 0)))
	return a.nonce
}

// addObject stores an object under a new key and then adds it to the manifest.
func (a *Archiver) addObject(p *ledPartition, object []byte, ref remotelog.Ref) error {
	name := remotelog.Name{Start: ref.Start, End: ref.End, Epoch: p.epoch, Nonce: a.nextNonce(), Level: ref.Level}
	ref.Key = p.dir + name.String()
	err := a.owner.Put(a.node.Context, ref.Key, object)
	if err == nil {
		err = a.commit(p, partition.RemoteUpdate{Op: partition.RemoteAdd, Refs: remotelog.Manifest{ref}})
	}
	p.mayOrphan = p.mayOrphan || err != nil
	return err
}

// reserveRate reports whether the rate limit admits an upload of the given size.
func (a *Archiver) reserveRate(p *ledPartition, bytes int) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	p.denied = !a.pacer.reserve(p, bytes, a.node.Now())
	return !p.denied
}

// chargeRate deducts bytes from the rate limit. A negative value returns part of a reservation.
func (a *Archiver) chargeRate(bytes int) {
	a.pacer.limiter.Reserve(a.node.Now(), bytes)
}

// confirmSettings reports whether s contains the topic's latest committed settings. It must precede
// every deletion that a setting causes (ADR 65).
func (a *Archiver) confirmSettings(p *ledPartition, s *metadata.TopicSettings) (bool, error) {
	if err := a.SyncMetadata(); err != nil {
		return false, err
	}
	t, _ := a.topicOf(p.ref)
	return t != nil && *t.Settings() == *s, nil
}

func (a *Archiver) clearRemoteLog(p *ledPartition, s *metadata.TopicSettings) error {
	if current, err := a.confirmSettings(p, s); !current {
		return err
	}
	return a.commit(p, partition.RemoteUpdate{Op: partition.RemoteClear})
}

// applyRetention advances the log start past the expired segments. The collector then deletes their
// objects.
func (a *Archiver) applyRetention(
	p *ledPartition, s *metadata.TopicSettings, plan partition.TierPlan, now int64,
) error {
	start, err := plan.RetentionStartOffset(s.Policy, now, p.loadPage)
	if start <= plan.LogStart {
		return err
	}
	if current, err := a.confirmSettings(p, s); !current {
		return err
	}
	return a.request(p, func(done func(*protocol.Error)) any {
		return &replica.Trim{Offset: start, Done: func(_ int64, err *protocol.Error) { done(err) }}
	})
}
