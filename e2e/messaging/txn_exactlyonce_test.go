package messaging

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TestExactlyOnce copies a topic with two transactional group members while each node is killed and
// restarted.
func TestExactlyOnce(t *testing.T) {
	longtest.Require(t)
	const records, partitions = 2000, 3
	failoverBound := polltest.LatencyBound(10 * time.Second)
	for name, opts := range txnProtocolVersions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := polltest.Context(t)
			c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("in", partitions),
				troupetest.Topic("out", partitions))
			produceInput(ctx, t, c, records)
			copying, stopCopying := context.WithCancel(ctx)
			var copiers sync.WaitGroup
			for i := range 2 {
				copiers.Go(func() {
					copyAll(copying, t, c, i, opts, failoverBound)
				})
			}
			for id := 1; id <= 3; id++ {
				c.Kill(id)
				awaitCopies(ctx, t, c, records*id/4) // Copying must continue while the node is down.
				c.Restart(id)
			}
			got := awaitCopies(ctx, t, c, records)
			stopCopying()
			copiers.Wait()
			if len(got) != records {
				t.Fatalf("want %d output records, got %d", records, len(got))
			}
			slices.Sort(got)
			for i, n := range got {
				if n != i {
					t.Fatalf("sorted output record %d has value %d", i, n)
				}
			}
		})
	}
}

// produceInput writes the numbers 0 to n-1 to the input topic.
func produceInput(ctx context.Context, t *testing.T, c *troupetest.Cluster, n int) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)})
	}
	if err := c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func newCopierSession(c *troupetest.Cluster, i int, opts []kgo.Opt) (*kgo.GroupTransactSession, error) {
	return kgo.NewGroupTransactSession(append([]kgo.Opt{
		kgo.SeedBrokers(c.Addresses()...), kgo.TransactionalID(copierID(i)), kgo.ConsumerGroup("copiers"),
		kgo.ConsumeTopics("in"),
		kgo.TransactionTimeout(10 * time.Second), kgo.FetchMaxBytes(4 << 10), kgo.FetchMaxPartitionBytes(2 << 10),
	}, opts...)...)
}

// offsetCommitFailure is franz-go's error text for a transaction aborted by a failed offset commit.
// The session then rereads the records.
const offsetCommitFailure = "unable to commit transaction offsets"

// copyAll copies records until ctx is done. It restarts a session that fails with connection
// errors, and fails the test if no coordinator becomes reachable within bound.
func copyAll(ctx context.Context, t *testing.T, c *troupetest.Cluster, i int, opts []kgo.Opt, bound time.Duration) {
	for ctx.Err() == nil {
		s, err := newCopierSession(c, i, opts)
		if err == nil {
			err = runCopierSession(ctx, s, i == 0)
			s.Close()
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			t.Logf("copier %d gave up: %v", i, err)
			err = waitCoordinatorReachable(ctx, c, copierID(i), bound)
		}
		if err != nil && ctx.Err() == nil {
			t.Error(err)
			return
		}
	}
}

func copierID(i int) string { return fmt.Sprintf("copier-%d", i) }

// waitCoordinatorReachable waits up to bound for FindCoordinator to return a broker that
// accepts connections.
func waitCoordinatorReachable(ctx context.Context, c *troupetest.Cluster, id string, bound time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, bound)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.Addresses()...))
	if err != nil {
		return err
	}
	defer client.Close()
	r := kmsg.NewPtrFindCoordinatorRequest()
	r.CoordinatorType, r.CoordinatorKeys = 1, []string{id}
	for wait := time.NewTicker(50 * time.Millisecond); ; {
		found, err := r.RequestWith(ctx, client)
		if err == nil && len(found.Coordinators) == 1 && found.Coordinators[0].ErrorCode == 0 {
			var nc net.Conn
			at := found.Coordinators[0]
			if nc, err = net.Dial("tcp", net.JoinHostPort(at.Host, strconv.Itoa(int(at.Port)))); err == nil {
				return nc.Close()
			}
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("no coordinator of %s can be reached: %+v, %w", id, found, err)
		case <-wait.C:
		}
	}
}

// runCopierSession copies until ctx is done or the client fails. If abortSome is set, it aborts
// every fifth transaction.
func runCopierSession(ctx context.Context, s *kgo.GroupTransactSession, abortSome bool) error {
	for n := 0; ctx.Err() == nil; n++ {
		fetched := s.PollFetches(ctx)
		if fetched.Empty() || ctx.Err() != nil {
			continue
		}
		if err := s.Begin(); err != nil {
			return fmt.Errorf("begin transaction: %w", err)
		}
		promise := kgo.AbortingFirstErrPromise(s.Client())
		fetched.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, &kgo.Record{Topic: "out", Key: r.Key, Value: r.Value}, promise.Promise())
		})
		commit := promise.Err() == nil && !(abortSome && n%5 == 4)
		_, err := s.End(ctx, kgo.TransactionEndTry(commit))
		if err != nil && !errors.Is(err, context.Canceled) && !strings.Contains(err.Error(), offsetCommitFailure) {
			return fmt.Errorf("end transaction: %w", err)
		}
	}
	return nil
}

// awaitCopies reads at least n committed output records and returns their values.
func awaitCopies(ctx context.Context, t *testing.T, c *troupetest.Cluster, n int) (got []int) {
	t.Helper()
	reader := c.Client(kgo.ConsumeTopics("out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	for len(got) < n {
		fetched := reader.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d copies were read: %v", len(got), n, ctx.Err())
		}
		fetched.EachRecord(func(r *kgo.Record) {
			number, err := strconv.Atoi(string(r.Value))
			if err != nil {
				t.Errorf("offset %d holds %q", r.Offset, r.Value)
			}
			got = append(got, number)
		})
	}
	return got
}
