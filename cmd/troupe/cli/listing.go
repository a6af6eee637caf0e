package cli

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	listRetryTimeout  = 15 * time.Second // a failed broker remains in the broker list for 9 seconds
	listRetryInterval = 250 * time.Millisecond
)

// ListFromCoordinators calls list, which queries all brokers, and retries while a broker is unreachable. It retries
// only when all partitions of stateTopic have leaders, because brokers silently omit the entries of a leaderless
// partition. If no retry succeeds, it returns the first partial result and its error.
func ListFromCoordinators[T any](
	ctx context.Context, client kmsg.Requestor, stateTopic string, list func(context.Context) (T, error),
) (T, error) {
	first, err := list(ctx)
	if !hasUnreachableBroker(err) {
		return first, err
	}
	ctx, cancel := context.WithTimeout(ctx, listRetryTimeout)
	defer cancel()
	for {
		if hasAllLeaders(ctx, client, stateTopic) {
			if all, err := list(ctx); err == nil {
				return all, nil
			}
		}
		select {
		case <-ctx.Done():
			return first, err
		case <-time.After(listRetryInterval):
		}
	}
}

func hasUnreachableBroker(err error) bool {
	if shards, ok := errors.AsType[*kadm.ShardErrors](err); ok {
		return slices.ContainsFunc(shards.Errs, func(s kadm.ShardError) bool { return isUnreachable(s.Err) })
	}
	return isUnreachable(err)
}

// hasAllLeaders reports whether topic is known to have no leaderless partition. The topic need not exist.
func hasAllLeaders(ctx context.Context, client kmsg.Requestor, topic string) bool {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	response, err := request.RequestWith(ctx, client)
	if err != nil || len(response.Topics) != 1 {
		return false
	}
	t := response.Topics[0]
	return (t.ErrorCode == 0 || t.ErrorCode == kerr.UnknownTopicOrPartition.Code) &&
		!slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader < 0 })
}
