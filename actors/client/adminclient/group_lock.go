package adminclient

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/storage/panics"
)

// GroupLock is the only membership of a classic consumer group, on any Kafka cluster. Its member
// supports one protocol with a random name, so the coordinator rejects every other member, and the
// commits of all other clients. A holder whose session has expired can no longer commit.
type GroupLock struct {
	client     Client
	group      string
	member     string
	generation int32

	stopHeartbeats context.CancelFunc
	heartbeats     panics.Group
}

// ErrGroupLocked reports that a group already has a member.
var ErrGroupLocked = errors.New("the group has another member")

const (
	// LockSessionTimeout is the time for which a lock outlives a crashed holder. It is the
	// consumers' default, so every cluster permits it.
	LockSessionTimeout    = 45 * time.Second
	lockHeartbeatInterval = 3 * time.Second
	// minLockRebalanceTimeout is short, because it caps Troupe's initial rebalance delay.
	minLockRebalanceTimeout = 100 * time.Millisecond
)

// LockGroup joins a group as its only member and assigns itself the partitions of topic, or returns
// ErrGroupLocked. It needs Read on the group. The caller must call Unlock.
func (cl Client) LockGroup(ctx context.Context, group, topic string, partitions []int32) (*GroupLock, error) {
	subscription := kmsg.ConsumerMemberMetadata{Topics: []string{topic}}
	assignment := kmsg.ConsumerMemberAssignment{
		Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: topic, Partitions: partitions}},
	}

	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType = group, "consumer"
	join.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "lock-" + rand.Text(), Metadata: subscription.AppendTo(nil)}}
	join.SessionTimeoutMillis = int32(LockSessionTimeout.Milliseconds())
	join.RebalanceTimeoutMillis = int32(minLockRebalanceTimeout.Milliseconds())

	l := &GroupLock{client: cl, group: group}
	for {
		err := l.joinAndSync(ctx, join, assignment.AppendTo(nil))
		switch {
		case err == nil:
			l.startHeartbeats(ctx)
			return l, nil
		case errors.Is(err, kerr.InconsistentGroupProtocol):
			return nil, ErrGroupLocked // On Kafka, even a pending member's departure starts a rebalance.
		case errors.Is(err, kerr.MemberIDRequired):
		case errors.Is(err, kerr.UnknownMemberID), errors.Is(err, kerr.RebalanceInProgress):
			// The coordinator has changed, or SyncGroup has missed the rebalance timeout.
			if errors.Is(err, kerr.UnknownMemberID) {
				l.member = ""
			}
			join.RebalanceTimeoutMillis = min(4*join.RebalanceTimeoutMillis, join.SessionTimeoutMillis)
		case (kerr.IsRetriable(err) || isNetworkError(err)) && backoff.Sleep(ctx, minLockRebalanceTimeout) == nil:
		default:
			l.leave(ctx)
			return nil, err
		}
	}
}

// joinAndSync performs one attempt of the classic protocol's two phases.
func (l *GroupLock) joinAndSync(ctx context.Context, join *kmsg.JoinGroupRequest, assignment []byte) error {
	join.MemberID = l.member
	joined, err := join.RequestWith(ctx, l.client.Raw)
	if err != nil {
		return err
	}

	if joined.MemberID != "" {
		l.member = joined.MemberID
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	l.generation = joined.Generation

	sync := kmsg.NewPtrSyncGroupRequest()
	sync.Group, sync.MemberID, sync.Generation = l.group, l.member, l.generation
	sync.ProtocolType, sync.Protocol = &join.ProtocolType, &join.Protocols[0].Name
	sync.GroupAssignment = []kmsg.SyncGroupRequestGroupAssignment{{MemberID: l.member, MemberAssignment: assignment}}
	synced, err := sync.RequestWith(ctx, l.client.Raw)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

// startHeartbeats renews the session until Unlock, even if ctx is done.
func (l *GroupLock) startHeartbeats(ctx context.Context) {
	ctx, l.stopHeartbeats = context.WithCancel(context.WithoutCancel(ctx))
	l.heartbeats.Go(func() {
		for backoff.Sleep(ctx, lockHeartbeatInterval) == nil {
			r := kmsg.NewPtrHeartbeatRequest()
			r.Group, r.MemberID, r.Generation = l.group, l.member, l.generation
			_, _ = r.RequestWith(ctx, l.client.Raw) // The next commit reports an expired session.
		}
	})
}

// CommitOffsets returns the outcome for each partition, or the error of the entire request. The
// outcome is UNKNOWN_MEMBER_ID if the lock has expired.
func (l *GroupLock) CommitOffsets(ctx context.Context, offsets kadm.Offsets) (kadm.OffsetResponses, error) {
	header := kmsg.NewOffsetCommitRequest()
	header.Group, header.MemberID, header.Generation = l.group, l.member, l.generation
	return l.client.commitOffsets(ctx, header, offsets, nil)
}

// Unlock releases the lock, even if ctx is done. After a failure, the lock expires.
func (l *GroupLock) Unlock(ctx context.Context) {
	l.stopHeartbeats()
	l.heartbeats.Wait()
	l.leave(ctx)
}

func (l *GroupLock) leave(ctx context.Context) {
	if l.member == "" {
		return
	}

	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), coordinatorTimeout)
	defer cancel()

	r := kmsg.NewPtrLeaveGroupRequest()
	r.Group, r.MemberID = l.group, l.member
	r.Members = []kmsg.LeaveGroupRequestMember{{MemberID: l.member}}
	_, _ = r.RequestWith(ctx, l.client.Raw) // Otherwise, the session expires.
}
