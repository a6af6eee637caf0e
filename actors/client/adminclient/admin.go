package adminclient

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/backoff"
)

// Client wraps kadm.Client with coordinator retries. franz-go looks up coordinators only once for
// requests that cover several groups or transactions, so these requests can fail during a
// leadership transfer.
type Client struct {
	*kadm.Client
	// Raw sends the requests that kadm does not support.
	Raw *kgo.Client
	// CoordinatorTimeout limits the retries of one request. Zero disables them.
	CoordinatorTimeout time.Duration
	// Reserve, if not nil, is called with the estimated memory for a group's partitions before they
	// are expanded. Its error becomes the error of that group.
	Reserve func(bytes int64) error
	// MayDescribe, if not nil, reports the user's permission for a topic. A listing then needs no
	// list of all topics.
	MayDescribe func(topic string) bool
}

// New returns a Client that sends requests through k.
func New(k *kgo.Client) Client {
	return Client{Client: kadm.NewClient(k), Raw: k, CoordinatorTimeout: coordinatorTimeout}
}

// coordinatorTimeout limits retries to a few election timeouts, leaving the command time for its
// other requests.
const coordinatorTimeout = 5 * time.Second

// withCoordinatorRetry retries call while the coordinator is unavailable, until
// a.CoordinatorTimeout elapses or ctx is done.
func withCoordinatorRetry[K, T any](
	ctx context.Context, a Client, call func(context.Context, K) (T, error), key K,
) (T, error) {
	isUnavailable := func(err error) bool { return errors.Is(err, kerr.CoordinatorNotAvailable) }
	return retryIf(ctx, a, isUnavailable, func() (T, error) { return call(ctx, key) })
}

// retryIf repeats call while its error is temporary, until a.CoordinatorTimeout elapses or ctx is
// done.
func retryIf[T any](ctx context.Context, a Client, isTemporary func(error) bool, call func() (T, error)) (T, error) {
	for deadline := time.Now().Add(a.CoordinatorTimeout); ; {
		resp, err := call()
		if !isTemporary(err) || !time.Now().Before(deadline) || backoff.Sleep(ctx, 50*time.Millisecond) != nil {
			return resp, err
		}
	}
}

// withCoordinatorRetryMulti is withCoordinatorRetry for variadic calls.
func withCoordinatorRetryMulti[T any](
	ctx context.Context, a Client, call func(context.Context, ...string) (T, error), names []string,
) (T, error) {
	return withCoordinatorRetry(ctx, a,
		func(ctx context.Context, names []string) (T, error) { return call(ctx, names...) }, names)
}

// DescribeGroups describes classic groups.
func (cl Client) DescribeGroups(ctx context.Context, groups ...string) (kadm.DescribedGroups, error) {
	return withCoordinatorRetryMulti(ctx, cl, cl.Client.DescribeGroups, groups)
}

// DescribeConsumerGroups describes groups of the consumer protocol.
func (cl Client) DescribeConsumerGroups(ctx context.Context, groups ...string) (kadm.DescribedConsumerGroups, error) {
	return withCoordinatorRetryMulti(ctx, cl, cl.Client.DescribeConsumerGroups, groups)
}

// DescribeShareGroups describes share groups.
func (cl Client) DescribeShareGroups(ctx context.Context, groups ...string) (kadm.DescribedShareGroups, error) {
	return withCoordinatorRetryMulti(ctx, cl, cl.Client.DescribeShareGroups, groups)
}

// DescribeShareGroupOffsets returns the start offsets of share groups.
func (cl Client) DescribeShareGroupOffsets(
	ctx context.Context, groups ...string,
) (kadm.DescribedShareGroupsOffsets, error) {
	return withCoordinatorRetryMulti(ctx, cl, cl.Client.DescribeShareGroupOffsets, groups)
}

// DescribeTransactions describes the transactions of transactional ids.
func (cl Client) DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	return withCoordinatorRetryMulti(ctx, cl, cl.Client.DescribeTransactions, ids)
}

// FetchOffsets returns a group's committed offsets.
func (cl Client) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return withCoordinatorRetry(ctx, cl, cl.Client.FetchOffsets, group)
}

// DeleteGroups deletes groups. Retries exclude groups that already have a result.
func (cl Client) DeleteGroups(ctx context.Context, groups ...string) (kadm.DeleteGroupResponses, error) {
	all := kadm.DeleteGroupResponses{}
	return withCoordinatorRetry(ctx, cl, func(ctx context.Context, groups []string) (kadm.DeleteGroupResponses, error) {
		remaining := slices.DeleteFunc(slices.Clone(groups), func(name string) bool {
			_, done := all[name]
			return done
		})
		some, err := cl.Client.DeleteGroups(ctx, remaining...)
		maps.Copy(all, some)
		return all, err
	}, groups)
}
