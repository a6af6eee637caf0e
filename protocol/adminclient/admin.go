// Package adminclient asks a cluster about groups and transactions as a Kafka client does, and waits for
// a coordinator that is being elected. It is for the command line and for who writes dead letters
// again.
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
)

// Client is kadm's, and waits for a coordinator. franz-go asks once who coordinates if a request
// may be about several groups or transactions, and nobody does for a moment whenever a leadership
// is handed over.
type Client struct{ *kadm.Client }

// New returns the Client that asks by k.
func New(k *kgo.Client) Client { return Client{kadm.NewClient(k)} }

// electedWithin is how long a coordinator is waited for: a few elections. One that is gone for
// longer is told of, and leaves the command time for what else it asks.
const electedWithin = 5 * time.Second

// NoCoordinator reports whether an error says that nobody coordinates something now.
func NoCoordinator(err error) bool { return errors.Is(err, kerr.CoordinatorNotAvailable) }

// coordinated asks until somebody coordinates what is asked about.
func coordinated[K, T any](ctx context.Context, ask func(context.Context, K) (T, error), about K) (T, error) {
	for end := time.Now().Add(electedWithin); ; {
		answer, err := ask(ctx, about)
		if !NoCoordinator(err) || time.Now().After(end) {
			return answer, err
		}
		select {
		case <-ctx.Done():
			return answer, err
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// allCoordinated is coordinated for a question about several names.
func allCoordinated[T any](ctx context.Context, ask func(context.Context, ...string) (T, error), names []string) (T, error) {
	return coordinated(ctx, func(ctx context.Context, names []string) (T, error) { return ask(ctx, names...) }, names)
}

// DescribeGroups describes classic groups.
func (a Client) DescribeGroups(ctx context.Context, groups ...string) (kadm.DescribedGroups, error) {
	return allCoordinated(ctx, a.Client.DescribeGroups, groups)
}

// DescribeConsumerGroups describes groups of the consumer protocol.
func (a Client) DescribeConsumerGroups(ctx context.Context, groups ...string) (kadm.DescribedConsumerGroups, error) {
	return allCoordinated(ctx, a.Client.DescribeConsumerGroups, groups)
}

// DescribeShareGroups describes share groups.
func (a Client) DescribeShareGroups(ctx context.Context, groups ...string) (kadm.DescribedShareGroups, error) {
	return allCoordinated(ctx, a.Client.DescribeShareGroups, groups)
}

// DescribeShareGroupOffsets tells where share groups are.
func (a Client) DescribeShareGroupOffsets(ctx context.Context, groups ...string) (kadm.DescribedShareGroupsOffsets, error) {
	return allCoordinated(ctx, a.Client.DescribeShareGroupOffsets, groups)
}

// DescribeTransactions describes the transactions of transactional ids.
func (a Client) DescribeTransactions(ctx context.Context, ids ...string) (kadm.DescribedTransactions, error) {
	return allCoordinated(ctx, a.Client.DescribeTransactions, ids)
}

// FetchOffsets tells what a group has committed.
func (a Client) FetchOffsets(ctx context.Context, group string) (kadm.OffsetResponses, error) {
	return coordinated(ctx, a.Client.FetchOffsets, group)
}

// Coordinator tells who coordinates a group.
func (a Client) Coordinator(ctx context.Context, group string) (kadm.FindCoordinatorResponse, error) {
	return coordinated(ctx, func(ctx context.Context, group string) (kadm.FindCoordinatorResponse, error) {
		at := a.FindGroupCoordinators(ctx, group)[group]
		return at, at.Err
	}, group)
}

// DeleteGroups deletes groups. One of which something was said is not asked about again.
func (a Client) DeleteGroups(ctx context.Context, groups ...string) (kadm.DeleteGroupResponses, error) {
	all := kadm.DeleteGroupResponses{}
	return coordinated(ctx, func(ctx context.Context, groups []string) (kadm.DeleteGroupResponses, error) {
		left := slices.DeleteFunc(slices.Clone(groups), func(name string) bool { _, told := all[name]; return told })
		some, err := a.Client.DeleteGroups(ctx, left...)
		maps.Copy(all, some)
		return all, err
	}, groups)
}
