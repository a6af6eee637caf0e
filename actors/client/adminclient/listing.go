package adminclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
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

// BrokerList is one broker's response to a list request.
type BrokerList[T any] struct {
	Entries []T
	Tags    kmsg.Tags // of the response
}

// CoordinatorListFunc sends a request with clusterinfo.CoverageTag to at least the given brokers,
// or to all if that slice is nil. After an error, it returns the responses that it has received.
type CoordinatorListFunc[T any] func(brokers []int32) ([]BrokerList[T], error)

// ListFromCoordinators lists entries that are stored in stateTopic. If a coordinator is unreachable
// or moves during the listing, it waits up to timeout for new coordinators and repeats the listing.
// An entry can appear twice.
//
// If a broker does not know clusterinfo.CoverageTag, it compares the leaders of stateTopic instead,
// which detects no move if the user may not describe that topic.
func ListFromCoordinators[T any](
	ctx context.Context, seed kmsg.Requestor, stateTopic string, timeout time.Duration, list CoordinatorListFunc[T],
) ([]T, error) {
	l := coordinatorListing[T]{seed: seed, stateTopic: stateTopic, list: list}
	before, leaderErr := findLeaders(ctx, seed, stateTopic)
	return l.run(ctx, before, leaderErr, timeout)
}

type coordinatorListing[T any] struct {
	seed       kmsg.Requestor
	stateTopic string
	list       CoordinatorListFunc[T]
}

// run lists the entries. before and leaderErr are the result of a preceding lookup of the leaders.
func (l coordinatorListing[T]) run(
	ctx context.Context, before topicLeaders, leaderErr error, timeout time.Duration,
) ([]T, error) {
	first, err := l.attempt(ctx, nil, before, leaderErr)
	if incomplete, _ := errors.AsType[IncompleteListError](err); !incomplete.IsFailover {
		return entriesOf(first), err
	}

	_, isTagged := uncoveredPartitions(first)
	deadline := time.Now().Add(timeout)
	for time.Now().Before(deadline) && backoff.Sleep(ctx, ListRetryInterval) == nil {
		var leaders topicLeaders
		var brokers []int32
		leaderErr := errNoCoverage
		if !isTagged {
			if leaders, leaderErr = describeLeaders(ctx, l.seed, l.stateTopic); leaderErr != nil {
				continue
			}
			brokers = leaders.brokers()
		}

		if all, err := l.attempt(ctx, brokers, leaders, leaderErr); err == nil {
			return entriesOf(all), nil
		}
	}
	return entriesOf(first), err
}

var errNoCoverage = errors.New("a broker did not name the coordinators that it listed")

// attempt lists the entries once, and fails if some can be missing.
func (l coordinatorListing[T]) attempt(
	ctx context.Context, brokers []int32, before topicLeaders, leaderErr error,
) ([]BrokerList[T], error) {
	all, err := l.list(brokers)
	uncovered, isTagged := uncoveredPartitions(all)
	switch {
	case isTagged && uncovered == 0: // A broker that failed had no coordinator.
		return all, nil
	case err != nil:
		return all, err
	case isTagged:
		return all, asFailover(fmt.Errorf("no coordinator is available for %d of the partitions of %s",
			uncovered, l.stateTopic))
	case leaderErr != nil:
		return all, leaderErr
	}
	return all, before.checkUnchanged(ctx, l.seed, l.stateTopic)
}

// uncoveredPartitions counts the partitions of the state topic that no response covers. The count
// is valid only if isTagged is set: there are responses, and each has clusterinfo.CoverageTag.
func uncoveredPartitions[T any](all []BrokerList[T]) (count int, isTagged bool) {
	partitions, listed := 0, make(map[int32]bool)
	for _, response := range all {
		coverage, found := clusterinfo.FindCoverage(&response.Tags)
		if !found {
			return 0, false
		}

		partitions = max(partitions, coverage.Partitions)
		for _, p := range coverage.Listed {
			listed[p] = true
		}
	}
	return partitions - len(listed), len(all) > 0
}

func entriesOf[T any](all []BrokerList[T]) (entries []T) {
	for _, response := range all {
		entries = append(entries, response.Entries...)
	}
	return entries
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
