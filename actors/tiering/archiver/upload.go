package archiver

import (
	"cmp"
	"context"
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
	"github.com/troupe-mq/troupe/storage/objstore"
)

// replicaTimeout bounds the wait for a replica's response.
const replicaTimeout = 30 * time.Second

var (
	errLeadershipLost = errors.New("this node no longer leads the partition")
	errNoObjectStore  = errors.New("this node has no object store: set object.store.url and restart it")
	errCompacted      = errors.New("compacted topics cannot be tiered: set the topic's cleanup.policy to delete")
)

// uploadState is the state that a partition's jobs pass on to each other.
type uploadState struct {
	loadPage     remotelog.PageLoader
	pendingSince time.Time // first observation of the records that await upload
	mayOrphan    bool      // an upload was started but is not known to be in the manifest
	nonce        uint64    // of the latest object key
	decided      uint64    // see tiering.Sweep
}

// job checks one partition, uploads at most one object and applies retention. A partition has at
// most one running job.
type job struct {
	*services
	target
	uploadState
	partition *ledPartition // accessed only by the actor
	now       int64         // cluster time
	reserved  int           // bytes that the rate limit admitted; 0 if the job must not upload

	// Results.
	uploaded     int   // bytes to charge to the rate limit
	nextUpload   int   // expected size of the upload that is due, or 0
	pendingBytes int64 // see PartitionStatus
	leftOrphans  bool
	err          error
}

func (j *job) run() error {
	image := j.node.Image()
	t, _ := topicOf(image, j.ref)
	if t == nil {
		return errLeadershipLost
	}

	settings := t.Settings()
	plan, err := j.plan(settings.Tier)
	if err == nil && j.mayOrphan && plan.UploadTo <= plan.UploadFrom {
		// The failed upload will not be repeated. An empty update allows the collector to delete
		// its object.
		err = j.commit(partition.RemoteUpdate{Op: partition.RemoteTrimLocal})
	}

	switch {
	case err != nil || (!settings.Tier.Enabled && len(plan.Manifest) == 0):
		return err
	case int64(t.RemoteDeletedAt) > plan.Cleared && !t.Restoring:
		return j.commit(partition.RemoteUpdate{Op: partition.RemoteClear, Offset: int64(t.RemoteDeletedAt)})
	case j.Bucket == nil:
		return errNoObjectStore
	}

	var uploadErr error
	more := j.isUploadDue(settings, plan)
	if more && j.reserved > 0 {
		more, uploadErr = j.uploadSegment(image, settings, plan)

		// The upload may have extended the manifest, on which retention depends.
		if plan, err = j.plan(settings.Tier); err != nil {
			return err
		}
	}
	if more {
		j.nextUpload = int(j.targetBytes(settings))
	}

	return cmp.Or(uploadErr, j.applyLocalRetention(t, plan), j.applyRetention(t, plan))
}

// request sends a message to the replica and waits until it calls done.
func (j *job) request(message func(done func(*protocol.Error)) any) error {
	if j.leaderView() == nil {
		return errLeadershipLost
	}

	var result *protocol.Error
	done := make(chan struct{})
	j.ref.Send(message(func(err *protocol.Error) {
		result = err
		close(done)
	}))

	switch {
	case j.node.Wait(replicaTimeout, done, j.node.Stopping) != 0:
		return fmt.Errorf("the partition did not commit an update within %s: check its replicas", replicaTimeout)
	case result == nil:
		return nil
	case result.Kafka == kerr.NotLeaderForPartition:
		return errLeadershipLost
	}
	return result
}

func (j *job) plan(policy partition.TierPolicy) (partition.TierPlan, error) {
	var plan partition.TierPlan
	err := j.request(func(done func(*protocol.Error)) any {
		return &replica.PlanTiering{Policy: policy, Now: j.now, Done: func(t partition.TierPlan, err *protocol.Error) {
			plan = t
			done(err)
		}}
	})
	if err != nil {
		return partition.TierPlan{}, err
	}

	j.pendingBytes = 0
	if policy.Uploads() {
		j.pendingBytes = plan.PendingBytes
	}
	return plan, nil
}

// commit replicates an update. A replica applies updates in order, so success also decides all
// earlier uploads.
func (j *job) commit(u partition.RemoteUpdate) error {
	err := j.request(func(done func(*protocol.Error)) any {
		return &replica.UpdateRemote{Update: u, Epoch: j.epoch, Done: done}
	})
	if err != nil {
		return err
	}

	// The state machine ignores a segment that would create a gap or an overlap, so a successful
	// commit can still leave the object unreferenced.
	ignored := u.Op == partition.RemoteAdd && !slices.Contains(j.ref.View().Remote(), u.Refs[0])
	j.decided = j.nonce + 1
	if j.mayOrphan || ignored || u.Op == partition.RemoteClear {
		j.mayOrphan = false
		j.leftOrphans = true
	}
	return nil
}

func (j *job) targetBytes(s *metadata.TopicSettings) int64 {
	return min(s.Policy.SegmentBytes, j.segmentBytes())
}

// isUploadDue reports whether the eligible records fill a segment by size or time span, have waited
// for segment.ms or block local retention.
func (j *job) isUploadDue(s *metadata.TopicSettings, plan partition.TierPlan) bool {
	now := j.node.Now()
	if plan.UploadTo <= plan.UploadFrom {
		j.pendingSince = time.Time{}
		return false
	}

	if j.pendingSince.IsZero() {
		j.pendingSince = now
	}

	fillsSize := plan.UploadBytes >= j.targetBytes(s)
	fillsTimeSpan := plan.SegmentEnd < plan.UploadTo
	hasWaited := now.Sub(j.pendingSince).Abs().Milliseconds() >= s.Policy.SegmentMS
	return plan.Overdue || fillsSize || fillsTimeSpan || hasWaited
}

// uploadSegment uploads and commits the next segment or page. It reports whether another upload may
// follow.
func (j *job) uploadSegment(
	image *metadata.Image, s *metadata.TopicSettings, plan partition.TierPlan,
) (more bool, err error) {
	if s.Policy.Compact {
		return false, errCompacted
	}
	if err := j.requireSharedBucket(j.ref.RaftGroup); err != nil {
		return false, err
	}

	if image.Bucket.Claim.Sequence == 0 || j.owner.IsWaiting() {
		// Only deletions after the first claim are recorded, so the topic must be looked up again.
		// The wait can also outlast this leadership and the next leader's sweep for abandoned
		// uploads.
		_, err := j.owner.Acquire(j.node.Context)
		return err == nil, err
	}

	if children := plan.Manifest.NextPage(); children != nil {
		object, page := remotelog.EncodePage(children)
		err := j.uploadAndRecord(object, page)
		return err == nil, err
	}

	size := int(j.targetBytes(s))
	buf, _ := j.buffers.Get().(*[]byte)
	if need := min(size, int(plan.UploadBytes)); buf == nil || cap(*buf) < need {
		buf = new(make([]byte, 0, need+need/4))
	}

	object, segment, err := tiering.BuildSegment(&j.ref.View().Log, plan.UploadFrom, plan.SegmentEnd, size, *buf)
	if protocol.Code(err) == kerr.OffsetOutOfRange.Code {
		return false, nil // The records were deleted concurrently.
	}
	if err != nil {
		return false, err
	}

	segment.Created = max(j.now, j.node.Now().UnixMilli())
	if err := j.uploadAndRecord(object, segment); err != nil {
		return false, err // The storage client may still read the buffer.
	}
	j.buffers.Put(&object)

	if segment.End >= plan.SegmentEnd {
		j.pendingSince = time.Time{}
	}
	return segment.End < plan.UploadTo, nil
}

// uploadAndRecord stores an object under a new key and then adds it to the manifest.
func (j *job) uploadAndRecord(object []byte, ref remotelog.Ref) error {
	// The time and the digest distinguish clusters that were started from the same disks, which can
	// reach the same epoch before one of them changes its owner ID.
	nowNanos := uint64(max(j.node.Now().UnixNano(), 0))
	j.nonce = max(j.nonce+1, nowNanos)
	j.uploaded = len(object)
	name := remotelog.Name{
		Start: ref.Start, End: ref.End, Epoch: j.epoch, Nonce: j.nonce, Digest: ref.Digest, Level: ref.Level,
	}
	ref.Key = j.dir + name.String()

	err := j.putWhileLeader(ref.Key, object)
	if err == nil {
		err = j.commit(partition.RemoteUpdate{Op: partition.RemoteAdd, Refs: remotelog.Manifest{ref}})
	}

	// Any failure can leave an object, even that of Put, which can take effect after a timeout. A
	// later update decides whether the manifest contains it; see commit.
	j.mayOrphan = j.mayOrphan || err != nil
	return err
}

// putWhileLeader uploads an object, unless the leadership ends or the topic is deleted meanwhile. A
// slow upload could otherwise finish after the sweep for its object; see orphanDelay.
func (j *job) putWhileLeader(key string, object []byte) error {
	ctx, cancel := context.WithCancelCause(j.node.Context)
	defer cancel(nil)

	ctx = objstore.WithProgress(ctx, func(int) {
		if topic, _ := topicOf(j.node.Image(), j.ref); topic == nil || j.leaderView() == nil {
			cancel(errLeadershipLost)
		}
	})

	err := j.owner.Put(ctx, key, object)
	if err != nil && errors.Is(context.Cause(ctx), errLeadershipLost) {
		return errLeadershipLost
	}
	return err
}

// confirmSettings reports whether t contains the topic's latest committed settings. It must precede
// every deletion that a setting causes (ADR 13).
func (j *job) confirmSettings(t *metadata.Topic) (bool, error) {
	if err := j.Metadata.Sync(); err != nil {
		return false, err
	}
	latest, _ := topicOf(j.node.Image(), j.ref)
	return latest != nil && *latest.Settings() == *t.Settings() && latest.RemoteDeletedAt == t.RemoteDeletedAt, nil
}

// applyLocalRetention deletes the local copies of expired uploads. It confirms the settings, because
// a pending RemoteClear would otherwise delete records that were produced after its request.
func (j *job) applyLocalRetention(t *metadata.Topic, plan partition.TierPlan) error {
	if plan.TrimLocalTo <= plan.LocalStart {
		return nil
	}
	if current, err := j.confirmSettings(t); !current {
		return err
	}
	return j.commit(partition.RemoteUpdate{Op: partition.RemoteTrimLocal, Offset: plan.TrimLocalTo})
}

// applyRetention advances the log start past the expired segments. The collector then deletes their
// objects.
func (j *job) applyRetention(t *metadata.Topic, plan partition.TierPlan) error {
	start, err := plan.RetentionStartOffset(j.node.Image().RetentionPolicy(t), j.now, j.loadPage)
	if start <= plan.LogStart {
		return err
	}

	if current, err := j.confirmSettings(t); !current {
		return err
	}
	return j.request(func(done func(*protocol.Error)) any {
		return &replica.Trim{Offset: start, Done: func(_ int64, err *protocol.Error) { done(err) }}
	})
}
