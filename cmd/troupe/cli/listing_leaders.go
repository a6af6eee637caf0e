package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// partitionLeader identifies one leadership of a partition.
type partitionLeader struct {
	broker int32 // -1 if the partition has no leader
	epoch  int32
}

// topicLeaders holds the leaders of a coordinator topic by partition. A broker lists only the
// entries of the partitions that it leads, and reports no error for the others.
type topicLeaders map[int32]partitionLeader

func leadersOf(topic kmsg.MetadataResponseTopic) topicLeaders {
	leaders := make(topicLeaders, len(topic.Partitions))
	for _, p := range topic.Partitions {
		leaders[p.Partition] = partitionLeader{broker: p.Leader, epoch: p.LeaderEpoch}
	}
	return leaders
}

// findLeaders returns the leaders of topic, or a Failure if a partition has none. The result is
// empty if the topic does not exist or is hidden. It lists all topics, because a request for a
// topic that the user cannot describe would be logged as a denial.
func findLeaders(ctx context.Context, seed kmsg.Requestor, topic string) (topicLeaders, error) {
	response, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, seed)
	if err != nil {
		return nil, err
	}

	for _, t := range response.Topics {
		if t.Topic == nil || *t.Topic != topic {
			continue
		}
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				err := fmt.Errorf("the list may be incomplete: %s-%d has no leader", topic, p.Partition)
				return nil, Failure{unreachableError{err}}
			}
		}
		return leadersOf(t), nil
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

	leaders := leadersOf(t)
	if slices.Contains(leaders.brokers(), -1) {
		return nil, fmt.Errorf("a partition of %s has no leader", topic)
	}
	return leaders, nil
}

// brokers returns the distinct leaders in ascending order.
func (l topicLeaders) brokers() (ids []int32) {
	for _, leader := range l {
		ids = append(ids, leader.broker)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// checkUnchanged returns a Failure unless l still holds the leaders of topic. The brokers respond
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
	if err != nil {
		return Failure{unreachableError{fmt.Errorf("the list may be incomplete: %w", err)}}
	}
	return nil
}
