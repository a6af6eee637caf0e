package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/protocol/backoff"
)

const (
	listFailoverTimeout  = 5 * time.Second // limits the wait for new coordinators
	failureCheckInterval = time.Second
)

var errBrokerFailed = errors.New("the cluster reports it as unavailable")

// brokerRequestor sends requests to one broker and retries after connection failures.
type brokerRequestor struct{ broker *kgo.Broker }

// Request implements kmsg.Requestor.
func (b brokerRequestor) Request(ctx context.Context, r kmsg.Request) (kmsg.Response, error) {
	return b.broker.RetriableRequest(ctx, r)
}

// Seed returns a bootstrap server that responded. Client selects any broker, including a hung one.
func (s *Session) Seed() kmsg.Requestor { return brokerRequestor{s.Client.SeedBrokers()[0]} }

// Broker returns the broker with the given ID.
func (s *Session) Broker(id int32) kmsg.Requestor { return brokerRequestor{s.Client.Broker(int(id))} }

// ListFunc returns the entries of one broker. It must be safe for concurrent use.
type ListFunc[T any] func(ctx context.Context, broker int32) ([]T, error)

// ListFromBrokers combines the entries of all brokers. It waits for a slow broker, but not for one
// that seed reports as failed. If brokers fail, it returns the other entries and a Failure that
// names them.
func ListFromBrokers[T any](ctx context.Context, seed kmsg.Requestor, list ListFunc[T]) ([]T, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would list all topics
	response, err := request.RequestWith(ctx, seed)
	if err != nil {
		return nil, err
	}

	var ids []int32
	for _, b := range response.Brokers {
		ids = append(ids, b.NodeID)
	}
	return list.gather(ctx, seed, ids)
}

// ListFromCoordinators is like ListFromBrokers for entries that are stored in stateTopic; see
// adminclient.ListFromCoordinators. list must set clusterinfo.CoverageTag in its request.
func ListFromCoordinators[T any](
	ctx context.Context, seed kmsg.Requestor, stateTopic string,
	list func(ctx context.Context, broker int32) (adminclient.BrokerList[T], error),
) ([]T, error) {
	// A response stays together with its coverage, so that a broker that is abandoned adds neither.
	var responses ListFunc[adminclient.BrokerList[T]] = func(
		ctx context.Context, id int32,
	) ([]adminclient.BrokerList[T], error) {
		response, err := list(ctx, id)
		if err != nil && len(response.Entries) == 0 {
			return nil, err
		}
		return []adminclient.BrokerList[T]{response}, err
	}

	return adminclient.ListFromCoordinators(ctx, seed, stateTopic, listFailoverTimeout,
		func(ids []int32) ([]adminclient.BrokerList[T], error) {
			if ids == nil {
				return ListFromBrokers(ctx, seed, responses)
			}
			return responses.gather(ctx, seed, ids)
		})
}

// brokerListing is the result of a ListFunc.
type brokerListing[T any] struct {
	entries []T
	err     error
}

// gather queries the brokers concurrently.
func (list ListFunc[T]) gather(ctx context.Context, seed kmsg.Requestor, ids []int32) (all []T, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	results := map[int32]chan brokerListing[T]{}
	for _, id := range ids {
		result := make(chan brokerListing[T], 1)
		results[id] = result
		go func() {
			entries, err := list(ctx, id)
			// A coordinator may be loading.
			for kerr.IsRetriable(err) && backoff.Sleep(ctx, adminclient.ListRetryInterval) == nil {
				entries, err = list(ctx, id)
			}
			result <- brokerListing[T]{entries: entries, err: err}
		}()
	}

	var failures []string
	var causes []error
	unreachable := false
	for _, id := range ids {
		listing := awaitListing(ctx, seed, id, results[id])
		all = append(all, listing.entries...)
		if listing.err != nil {
			failures = append(failures, fmt.Sprintf("broker %d: %s", id, DescribeError(listing.err, "")))
			causes = append(causes, listing.err)
			unreachable = unreachable || !errors.As(listing.err, new(*kerr.Error))
		}
	}

	if failures == nil {
		return all, nil
	}

	err = describedError{text: strings.Join(failures, "; "), cause: errors.Join(causes...)}
	return all, Failure{adminclient.IncompleteListError{Err: err, IsFailover: unreachable}}
}

// awaitListing waits for a broker's result until the broker fails or ctx is done.
func awaitListing[T any](
	ctx context.Context, seed kmsg.Requestor, id int32, result <-chan brokerListing[T],
) brokerListing[T] {
	var err error

	// A result that has already arrived takes precedence over the failure.
	for err == nil || len(result) > 0 {
		select {
		case r := <-result:
			return r
		case <-ctx.Done():
			err = ctx.Err()
		case <-time.After(failureCheckInterval):
			if hasFailed(ctx, seed, id) {
				err = errBrokerFailed
			}
		}
	}
	return brokerListing[T]{err: err}
}

// hasFailed reports whether DescribeCluster omits a broker. Metadata lists a failed broker for
// longer.
func hasFailed(ctx context.Context, seed kmsg.Requestor, id int32) bool {
	response, err := kmsg.NewPtrDescribeClusterRequest().RequestWith(ctx, seed)
	hasID := func(b kmsg.DescribeClusterResponseBroker) bool { return b.NodeID == id }
	return err == nil && response.ErrorCode == 0 && !slices.ContainsFunc(response.Brokers, hasID)
}
