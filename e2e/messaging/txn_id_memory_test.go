package messaging

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The node's memory limit, its share for transactional IDs and the allowed excess, in bytes. Go's
// limit is soft when CPU time is scarce.
const (
	txnNodeMemory   = 256 << 20
	idMemoryLimit   = txnNodeMemory / 8
	memoryTolerance = txnNodeMemory / 2
)

// A client registers more transactional IDs than fit in memory: 110,000, or a million with E2E_LONG.
// Registering, listing and reloading them after a crash must not exhaust memory or disrupt an
// active producer.
func TestTransactionalIDMemoryBounded(t *testing.T) {
	longtest.Require(t)
	ids := 110_000
	if os.Getenv("E2E_LONG") != "" {
		ids = 1_000_000
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*polltest.HangTimeout)
	defer cancel()
	c := cluster.New(t, 1, cluster.TolerateStalls())
	n := c.Node(1)
	n.Args(fmt.Sprintf("--memory=%d", txnNodeMemory))
	n.Restart()
	c.CreateTopic("t", 1, 1)
	h := &steadyProducer{t: t, client: c.Client(txnProducerOpts("honest")...)}
	h.commit(ctx)
	first := dialTxn(t, n.Addr()).newProducer("first")

	checkMemoryDuring(t, n, "registering IDs", func() {
		stop := h.commitInBackground(ctx)
		registerIDs(t, n.Addr(), ids, 7)
		stop()
	})
	checkMemoryDuring(t, n, "listing IDs", func() { listConcurrently(t, n.Addr(), 40) })
	known := checkRetainedIDs(t, n, first)
	checkPoolWarning(t, n)

	n.Kill()
	n.Start()
	checkMemoryDuring(t, n, "loading IDs", func() {
		n.WaitReady()
		h.commit(ctx)
		if again := checkRetainedIDs(t, n, first); again != known {
			t.Errorf("got %d IDs after the crash, want %d", again, known)
		}
	})
	if err := transact(ctx, c.Client(txnProducerOpts("newcomer")...), "t", 1, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := len(readUntilLast(ctx, t, reader, 1)[0]); got != h.commits+1 {
		t.Errorf("got %d committed records, want %d", got, h.commits+1)
	}
	t.Logf("retained %d of %d IDs; steady producer committed %d times, slowest %s", known, ids, h.commits, h.slowest)
}

// When all nodes are at their transactional ID limit and one fails, the survivors exceed the limit
// but continue to serve producers.
func TestFailoverAboveTransactionalIDLimit(t *testing.T) {
	longtest.Require(t)
	ctx, cancel := context.WithTimeout(t.Context(), 2*polltest.HangTimeout)
	defer cancel()
	c := cluster.New(t, 3, cluster.TolerateStalls())
	for _, n := range c.Nodes {
		n.Args(fmt.Sprintf("--memory=%d", txnNodeMemory))
		n.Start()
	}
	c.WaitReady()
	c.CreateTopic("t", 1, 3)
	h := &steadyProducer{t: t, client: c.Client(txnProducerOpts("honest")...)}
	h.commit(ctx)
	c.WaitLeaders("__transaction_state")
	for _, n := range c.Nodes {
		registerIDs(t, n.Addr(), 3*idMemoryLimit/1000, 1000)
	}
	c.Node(3).Kill()
	for _, n := range c.Running() {
		polltest.Eventually(t, "transactional IDs exceed their memory limit",
			func(ctx context.Context) error {
				m, err := n.Metrics(ctx)
				if bytes := m.Value("troupe_transaction_bytes"); err == nil && bytes <= idMemoryLimit {
					err = fmt.Errorf("transaction state uses %.0f bytes", bytes)
				}
				return err
			})
	}
	h.commit(ctx)
	if err := transact(ctx, c.Client(txnProducerOpts("newcomer")...), "t", 1, "last", kgo.TryCommit); err != nil {
		t.Error(err)
	}
	c.Node(3).Restart()
}

// checkPoolWarning checks that status, the log and the metrics name the transaction pool and its largest user.
func checkPoolWarning(t *testing.T, n *cluster.Node) {
	t.Helper()
	warning := regexp.MustCompile(`pool.*transactions.*User:ANONYMOUS, transactional ID`)
	series := regexp.MustCompile(`troupe_pool_usage\{.*largest_user="User:ANONYMOUS, .*pool="transactions"`)
	polltest.Eventually(t, "the full pool is reported", func(ctx context.Context) error {
		if !n.LogMatches(warning) {
			return errors.New("the log has no warning")
		}
		if status, err := n.Health(ctx); err != nil || !warning.MatchString(fmt.Sprint(status)) {
			return fmt.Errorf("got status %v and error %v", status, err)
		}
		if metrics, err := n.Get(ctx, "/metrics"); err != nil || !series.Match(metrics) {
			return fmt.Errorf("no metric names the largest user (error: %v)", err)
		}
		return nil
	})
}

// checkMemoryDuring checks the node's peak memory usage while do runs.
func checkMemoryDuring(t *testing.T, n *cluster.Node, description string, do func()) {
	t.Helper()
	pid, began, peak := n.Pid(), time.Now(), int64(0)
	stop := runPeriodically(20*time.Millisecond, func() {
		if used, err := cluster.AnonymousMemory(pid); err == nil { // Unavailable on some platforms.
			peak = max(peak, used)
		}
	})
	defer stop()
	do()
	stop()
	t.Logf("while %s: %s, %d MiB at most", description, time.Since(began).Round(time.Millisecond), peak>>20)
	if peak > txnNodeMemory+memoryTolerance {
		t.Errorf("while %s, the node used %d MiB; the limit is %d MiB", description, peak>>20, txnNodeMemory>>20)
	}
}

// runPeriodically calls do in the background. stop waits for the last call to finish.
func runPeriodically(pause time.Duration, do func()) (stop func()) {
	ended := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		for {
			do()
			select {
			case <-ended:
				return
			case <-time.After(pause):
			}
		}
	})
	return sync.OnceFunc(func() { close(ended); running.Wait() })
}

// steadyProducer commits sequential single-record transactions.
type steadyProducer struct {
	t       *testing.T
	client  *kgo.Client
	commits int
	slowest time.Duration // maximum latency in commitInBackground
}

func (p *steadyProducer) commit(ctx context.Context) {
	if err := transact(ctx, p.client, "t", 1, "honest", kgo.TryCommit); err != nil {
		p.t.Errorf("steady producer failed after %d transactions: %v", p.commits, err)
		return
	}
	p.commits++
}

func (p *steadyProducer) commitInBackground(ctx context.Context) (stop func()) {
	return runPeriodically(20*time.Millisecond, func() {
		began := time.Now()
		p.commit(ctx)
		p.slowest = max(p.slowest, time.Since(began).Round(time.Millisecond))
	})
}

// registerIDs initializes transactional IDs, padded to the given number of digits, over concurrent
// connections. It skips IDs that another node coordinates.
func registerIDs(t *testing.T, address string, ids, digits int) {
	const connections, pipelineDepth = 200, 10
	var next, again atomic.Int64
	var all sync.WaitGroup
	for range connections {
		conn := dialTxn(t, address).conn
		all.Go(func() {
			for to := next.Add(pipelineDepth); to <= int64(ids); to = next.Add(pipelineDepth) {
				var names []string
				for i := to - pipelineDepth; i < to; i++ {
					names = append(names, fmt.Sprintf("invented-%0*d", digits, i))
				}
				for len(names) > 0 {
					var err error
					if names, err = initIDsPipelined(conn, names); err != nil {
						t.Error(err)
						return
					}
					again.Add(int64(len(names)))
				}
			}
		})
	}
	all.Wait()
	t.Logf("retried InitProducerId %d times", again.Load())
}

// initIDsPipelined pipelines InitProducerId requests and returns the IDs that must be retried.
func initIDsPipelined(conn net.Conn, ids []string) (again []string, _ error) {
	var requests []byte
	for _, id := range ids {
		r := kmsg.NewPtrInitProducerIDRequest()
		r.Version, r.TransactionalID, r.TransactionTimeoutMillis = 1, &id, 60_000
		requests = append(requests, kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)...)
	}
	_ = conn.SetDeadline(polltest.Deadline())
	if _, err := conn.Write(requests); err != nil {
		return nil, err
	}
	responses := bufio.NewReader(conn)
	for _, id := range ids {
		frame, err := protocol.ReadFrame(responses, 1<<10, func(int) error { return nil })
		a := kmsg.InitProducerIDResponse{Version: 1}
		if err == nil {
			err = a.ReadFrom(frame[4:]) // Skip the correlation ID.
		}
		if err == nil {
			err = kerr.ErrorForCode(a.ErrorCode)
		}
		if err == kerr.CoordinatorLoadInProgress {
			again = append(again, id)
		} else if err != nil && err != kerr.NotCoordinator {
			return nil, fmt.Errorf("%s: %w", id, err)
		}
	}
	return again, nil
}

// countTransactionalIDs returns the number of listed IDs, retrying transient errors.
func (c *rawTxnClient) countTransactionalIDs() (ids int) {
	r := kmsg.NewPtrListTransactionsRequest()
	if code := retryTransient(func() int16 {
		a := c.roundTrip(r, 2).(*kmsg.ListTransactionsResponse)
		ids = len(a.TransactionStates)
		return a.ErrorCode
	}); code != 0 {
		c.t.Errorf("ListTransactions: %v", kerr.ErrorForCode(code))
	}
	return ids
}

// listConcurrently checks that concurrent clients each receive the complete ID list.
func listConcurrently(t *testing.T, address string, clients int) {
	want := dialTxn(t, address).countTransactionalIDs()
	var all sync.WaitGroup
	for range clients {
		w := dialTxn(t, address)
		all.Go(func() {
			if got := w.countTransactionalIDs(); got != want {
				t.Errorf("concurrent ListTransactions: want %d IDs, got %d", want, got)
			}
		})
	}
	all.Wait()
}

// checkRetainedIDs checks that the ID count fits the memory limit and that first was evicted. It
// returns the count.
func checkRetainedIDs(t *testing.T, n *cluster.Node, first producerIdentity) int {
	t.Helper()
	w := dialTxn(t, n.Addr())
	known := w.countTransactionalIDs()
	if known < idMemoryLimit/500 || known > idMemoryLimit/200 {
		t.Errorf("got %d retained IDs, outside the expected range for %d MiB", known, idMemoryLimit>>20)
	}
	if got := kerr.ErrorForCode(w.describeTransactions(first.id)); got != kerr.TransactionalIDNotFound {
		t.Errorf("describe evicted ID: got %v, want TRANSACTIONAL_ID_NOT_FOUND", got)
	}
	if got := kerr.ErrorForCode(w.addPartitions(first, "t", 0)); got != kerr.InvalidProducerIDMapping {
		t.Errorf("add partition for evicted ID: got %v, want INVALID_PRODUCER_ID_MAPPING", got)
	}
	return known
}
