package adminclient

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/backoff"
)

// ListRetryInterval is the time between the attempts of a listing.
const ListRetryInterval = 250 * time.Millisecond

// IncompleteListError accompanies a partial listing.
type IncompleteListError struct {
	Err error
	// IsFailover is set if a coordinator is unreachable or moves, so that another can take over.
	IsFailover bool
}

// Error implements error.
func (e IncompleteListError) Error() string { return "the list may be incomplete: " + e.Err.Error() }

// Unwrap returns the cause.
func (e IncompleteListError) Unwrap() error { return e.Err }

// ListGroups replaces the method of kadm, which silently omits the groups of a moving coordinator.
// The result can be partial after an error.
func (cl Client) ListGroups(ctx context.Context, states ...string) (kadm.ListedGroups, error) {
	const stateTopic = "__consumer_offsets"
	list := func([]int32) (kadm.ListedGroups, error) { return cl.Client.ListGroups(ctx, states...) }
	if cl.MayDescribe == nil {
		return ListFromCoordinators(ctx, cl.Raw, stateTopic, cl.CoordinatorTimeout, list)
	}
	if !cl.MayDescribe(stateTopic) {
		return list(nil)
	}

	before, leaderErr := describeLeaders(ctx, cl.Raw, stateTopic)
	listed, err := list(nil)
	return listed, cmp.Or(err, asFailover(leaderErr), before.checkUnchanged(ctx, cl.Raw, stateTopic))
}

// ListFromCoordinators lists entries that are stored in stateTopic. list must query at least the
// given brokers, or all if that slice is nil. If a coordinator is unreachable or moves during the
// listing, it waits up to timeout for new coordinators and repeats the listing. It cannot detect a
// move if the user may not describe stateTopic.
func ListFromCoordinators[T any](
	ctx context.Context, seed kmsg.Requestor, stateTopic string, timeout time.Duration,
	list func(brokers []int32) (T, error),
) (T, error) {
	before, leaderErr := findLeaders(ctx, seed, stateTopic)
	partial, err := list(nil)
	err = cmp.Or(err, leaderErr)
	if err == nil {
		err = before.checkUnchanged(ctx, seed, stateTopic)
	}
	if incomplete, _ := errors.AsType[IncompleteListError](err); !incomplete.IsFailover {
		return partial, err
	}

	deadline := time.Now().Add(timeout)
	for time.Now().Before(deadline) && backoff.Sleep(ctx, ListRetryInterval) == nil {
		leaders, err := describeLeaders(ctx, seed, stateTopic)
		if err != nil {
			continue
		}

		all, err := list(leaders.brokers())
		if err == nil && leaders.checkUnchanged(ctx, seed, stateTopic) == nil {
			return all, nil
		}
	}
	return partial, err
}

// partitionLeader identifies one leadership of a partition.
type partitionLeader struct {
	broker int32
	epoch  int32
}

// topicLeaders holds the leaders of a coordinator topic by partition. A broker lists only the
// entries of the partitions that it leads, and reports no error for the others.
type topicLeaders map[int32]partitionLeader

// leadersOf fails if a partition has no leader.
func leadersOf(name string, topic kmsg.MetadataResponseTopic) (topicLeaders, error) {
	leaders := make(topicLeaders, len(topic.Partitions))
	for _, p := range topic.Partitions {
		if p.Leader < 0 {
			return nil, fmt.Errorf("%s-%d has no leader", name, p.Partition)
		}
		leaders[p.Partition] = partitionLeader{broker: p.Leader, epoch: p.LeaderEpoch}
	}
	return leaders, nil
}

// findLeaders returns the leaders of topic. The result is empty if the topic does not exist or is
// hidden. It lists all topics, because a request for a topic that the user cannot describe would be
// logged as a denial.
func findLeaders(ctx context.Context, seed kmsg.Requestor, topic string) (topicLeaders, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
	if err != nil {
		return nil, err
	}

	for _, t := range response.Topics {
		if t.Topic != nil && *t.Topic == topic {
			leaders, err := leadersOf(topic, t)
			return leaders, asFailover(err)
		}
	}
	return nil, nil
}

// describeLeaders returns the leaders of topic, which need not exist. It fails if a partition has
// no leader.
func describeLeaders(ctx context.Context, seed kmsg.Requestor, topic string) (topicLeaders, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := request.RequestWith(ctx, seed)
	if err != nil {
		return nil, fmt.Errorf("describe %s: %w", topic, err)
	}
	if len(response.Topics) != 1 {
		return nil, fmt.Errorf("describe %s: got %d topics, want 1", topic, len(response.Topics))
	}

	t := response.Topics[0]
	if t.ErrorCode != 0 && t.ErrorCode != kerr.UnknownTopicOrPartition.Code {
		return nil, fmt.Errorf("describe %s: %w", topic, kerr.ErrorForCode(t.ErrorCode))
	}
	return leadersOf(topic, t)
}

// brokers returns the distinct leaders in ascending order. The result is not nil.
func (l topicLeaders) brokers() []int32 {
	ids := make([]int32, 0, len(l))
	for _, leader := range l {
		ids = append(ids, leader.broker)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// checkUnchanged returns an error unless l still holds the leaders of topic. The brokers respond
// at different times, so they can omit or repeat the entries of a partition that moves between
// them.
func (l topicLeaders) checkUnchanged(ctx context.Context, seed kmsg.Requestor, topic string) error {
	if len(l) == 0 {
		return nil
	}

	current, err := describeLeaders(ctx, seed, topic)
	if err == nil && !maps.Equal(l, current) {
		err = fmt.Errorf("the leaders of %s are changing", topic)
	}
	return asFailover(err)
}

func asFailover(err error) error {
	if err == nil {
		return nil
	}
	return IncompleteListError{Err: err, IsFailover: true}
}
