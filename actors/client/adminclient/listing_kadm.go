package adminclient

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// ListGroups replaces the method of kadm, which silently omits the groups of a moving coordinator.
// The result can be partial after an error.
func (cl Client) ListGroups(ctx context.Context, states ...string) (kadm.ListedGroups, error) {
	request := kmsg.NewPtrListGroupsRequest()
	request.StatesFilter = states
	request.UnknownTags.Set(clusterinfo.CoverageTag, nil)

	decode := func(broker int32, response kmsg.Response) (BrokerList[kadm.ListedGroup], error) {
		r := response.(*kmsg.ListGroupsResponse)
		list := BrokerList[kadm.ListedGroup]{Tags: r.UnknownTags}
		for _, g := range r.Groups {
			list.Entries = append(list.Entries, kadm.ListedGroup{
				Coordinator: broker, Group: g.Group, GroupType: g.GroupType, ProtocolType: g.ProtocolType,
				State: g.GroupState,
			})
		}
		return list, kerr.ErrorForCode(r.ErrorCode)
	}
	all, err := listSharded(ctx, cl, "__consumer_offsets", request, decode)

	listed := make(kadm.ListedGroups, len(all))
	for _, g := range all {
		listed[g.Group] = g
	}
	return listed, err
}

// ListTransactions is like ListGroups for transactional IDs. An empty filter selects all.
func (cl Client) ListTransactions(
	ctx context.Context, producerIDs []int64, states []string,
) (kadm.ListedTransactions, error) {
	request := kmsg.NewPtrListTransactionsRequest()
	request.ProducerIDFilters, request.StateFilters = producerIDs, states
	request.UnknownTags.Set(clusterinfo.CoverageTag, nil)

	decode := func(broker int32, response kmsg.Response) (BrokerList[kadm.ListedTransaction], error) {
		r := response.(*kmsg.ListTransactionsResponse)
		list := BrokerList[kadm.ListedTransaction]{Tags: r.UnknownTags}
		for _, t := range r.TransactionStates {
			list.Entries = append(list.Entries, kadm.ListedTransaction{
				Coordinator: broker, TxnID: t.TransactionalID, ProducerID: t.ProducerID, State: t.TransactionState,
			})
		}
		return list, kerr.ErrorForCode(r.ErrorCode)
	}
	all, err := listSharded(ctx, cl, "__transaction_state", request, decode)

	listed := make(kadm.ListedTransactions, len(all))
	for _, t := range all {
		listed[t.TxnID] = t
	}
	return listed, err
}

// listSharded is like ListFromCoordinators for a request that franz-go sends to all brokers. It
// reports the failures of brokers as *kadm.ShardErrors.
func listSharded[T any](
	ctx context.Context, cl Client, stateTopic string, request kmsg.Request,
	decode func(broker int32, r kmsg.Response) (BrokerList[T], error),
) ([]T, error) {
	list := func([]int32) (all []BrokerList[T], _ error) {
		failures := &kadm.ShardErrors{Name: kmsg.NameForKey(request.Key())}
		shards := cl.Raw.RequestSharded(ctx, request)
		for _, shard := range shards {
			err := shard.Err
			if err == nil {
				var response BrokerList[T]
				response, err = decode(shard.Meta.NodeID, shard.Resp)
				all = append(all, response)
			}
			if err != nil {
				failures.Errs = append(failures.Errs, kadm.ShardError{Req: shard.Req, Err: err, Broker: shard.Meta})
			}
		}

		if len(failures.Errs) == 0 {
			return all, nil
		}
		failures.AllFailed = len(failures.Errs) == len(shards)
		return all, failures
	}
	if cl.MayDescribe == nil {
		return ListFromCoordinators(ctx, cl.Raw, stateTopic, cl.CoordinatorTimeout, list)
	}

	var before topicLeaders
	var leaderErr error
	if cl.MayDescribe(stateTopic) {
		before, leaderErr = describeLeaders(ctx, cl.Raw, stateTopic)
	}
	l := coordinatorListing[T]{seed: cl.Raw, stateTopic: stateTopic, list: list}
	return l.run(ctx, before, asFailover(leaderErr), cl.CoordinatorTimeout)
}
