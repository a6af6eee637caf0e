package transactions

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
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// versions of transactions that a client speaks: the second came with KIP-890.
var versions = map[string][]kgo.Opt{
	"version 1": {kgo.MaxVersions(kversion.V3_7_0())},
	"version 2": nil,
}

// TestExactlyOnce copies a topic with two programs of one group, while each node of the cluster is
// killed in turn.
func TestExactlyOnce(t *testing.T) {
	longtest.Require(t)
	const records, partitions = 2000, 3
	for name, opts := range versions {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
			defer cancel()
			c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("in", partitions), troupetest.Topic("out", partitions))
			fill(ctx, t, c, records)
			copying, enough := context.WithCancel(ctx)
			var copiers sync.WaitGroup
			for i := range 2 {
				copiers.Go(func() {
					copyAll(copying, t, c, i, opts)
				})
			}
			for id := 1; id <= 3; id++ {
				c.Kill(id)
				awaitCopies(ctx, t, c, records*id/4) // it goes on without the node
				c.Restart(id)
			}
			got := awaitCopies(ctx, t, c, records)
			enough()
			copiers.Wait()
			if len(got) != records {
				t.Fatalf("%d records became %d", records, len(got))
			}
			slices.Sort(got)
			for i, n := range got {
				if n != i {
					t.Fatalf("the copy of record %d is %d", i, n)
				}
			}
		})
	}
}

// fill writes numbers into the input.
func fill(ctx context.Context, t *testing.T, c *troupetest.Cluster, n int) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: "in", Key: fmt.Append(nil, i), Value: fmt.Append(nil, i)})
	}
	if err := c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

func copier(c *troupetest.Cluster, i int, opts []kgo.Opt) (*kgo.GroupTransactSession, error) {
	return kgo.NewGroupTransactSession(append([]kgo.Opt{
		kgo.SeedBrokers(c.Addresses()...), kgo.TransactionalID(copierID(i)), kgo.ConsumerGroup("copiers"), kgo.ConsumeTopics("in"),
		kgo.TransactionTimeout(10 * time.Second), kgo.FetchMaxBytes(4 << 10), kgo.FetchMaxPartitionBytes(2 << 10),
	}, opts...)...)
}

// aborted is in the error of a session that had to abort, as no node took its offsets in time. It
// reads the same records again.
const aborted = "unable to commit transaction offsets"

// copyAll copies in transactions until ctx ends. A program whose client has given up over nodes
// that it did not reach ends, and is started again: if it was right to give up, the test fails.
func copyAll(ctx context.Context, t *testing.T, c *troupetest.Cluster, i int, opts []kgo.Opt) {
	for ctx.Err() == nil {
		s, err := copier(c, i, opts)
		if err == nil {
			err = copySome(ctx, s, i == 0)
			s.Close()
		}
		if errors.Is(err, syscall.ECONNREFUSED) {
			t.Logf("copier %d gave up: %v", i, err)
			err = reachable(ctx, c, copierID(i))
		}
		if err != nil && ctx.Err() == nil {
			t.Error(err)
			return
		}
	}
}

func copierID(i int) string { return fmt.Sprintf("copier-%d", i) }

// reachable returns an error unless a coordinator that can be reached is named for a transactional
// id, within a few elections.
func reachable(ctx context.Context, c *troupetest.Cluster, id string) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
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

// copySome copies until ctx ends or the client gives up. One that is wavering aborts every fifth
// transaction.
func copySome(ctx context.Context, s *kgo.GroupTransactSession, wavering bool) error {
	for n := 0; ctx.Err() == nil; n++ {
		fetched := s.PollFetches(ctx)
		if fetched.Empty() || ctx.Err() != nil {
			continue
		}
		if err := s.Begin(); err != nil {
			return fmt.Errorf("a transaction did not begin: %w", err)
		}
		promise := kgo.AbortingFirstErrPromise(s.Client())
		fetched.EachRecord(func(r *kgo.Record) {
			s.Produce(ctx, &kgo.Record{Topic: "out", Key: r.Key, Value: r.Value}, promise.Promise())
		})
		commit := promise.Err() == nil && !(wavering && n%5 == 4)
		_, err := s.End(ctx, kgo.TransactionEndTry(commit))
		if err != nil && !errors.Is(err, context.Canceled) && !strings.Contains(err.Error(), aborted) {
			return fmt.Errorf("a transaction did not end: %w", err)
		}
	}
	return nil
}

// awaitCopies reads what is committed of the output until it has at least n records, and returns
// their numbers.
func awaitCopies(ctx context.Context, t *testing.T, c *troupetest.Cluster, n int) (got []int) {
	t.Helper()
	reader := c.Client(kgo.ConsumeTopics("out"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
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
