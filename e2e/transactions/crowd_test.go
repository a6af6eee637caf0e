package transactions

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/protocol"
)

// memory is what the node may use, idMemory the part of it that is for transactional ids. Go holds
// its limit only as far as it is given the processor, which tolerance allows for.
const (
	memory    = 256 << 20
	idMemory  = memory / 32
	tolerance = memory / 2
)

// TestAMillionTransactionalIDs has a client invent more ids than a node has memory for: 50,000, and
// a million with E2E_LONG. Others list them, and an honest producer notices nothing of it, nor
// after the node was killed.
func TestAMillionTransactionalIDs(t *testing.T) {
	longtest.Require(t)
	ids := 50_000
	if os.Getenv("E2E_LONG") != "" {
		ids = 1_000_000
	}
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute)
	defer cancel()
	c := cluster.New(t, 1)
	n := c.Node(1)
	n.Args(fmt.Sprintf("--memory=%d", memory))
	n.Restart()
	c.CreateTopic("t", 1, 1)
	h := &honest{t: t, client: c.Client(transactional("honest")...)}
	h.commit(ctx)
	first := dial(t, n.Addr()).begin("first")

	withinMemory(t, n, "ids are invented", func() {
		stop := h.goOn(ctx)
		invent(t, n.Addr(), ids, 7)
		stop()
	})
	withinMemory(t, n, "they are listed", func() { listTogether(t, n.Addr(), 40) })
	known := remembered(t, n, first)

	n.Kill()
	n.Start()
	withinMemory(t, n, "they are loaded", func() {
		n.WaitReady()
		h.commit(ctx)
		if again := remembered(t, n, first); again != known {
			t.Errorf("%d ids are known, and were %d before the node was killed", again, known)
		}
	})
	if err := transact(ctx, c.Client(transactional("newcomer")...), "t", 1, "last", kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	reader := c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if got := len(untilLast(ctx, t, reader, 1)[0]); got != h.commits+1 {
		t.Errorf("%d records are there of %d transactions", got, h.commits+1)
	}
	t.Logf("%d of %d ids are known; the honest producer committed %d times, in %s at most", known, ids, h.commits, h.slowest)
}

// TestMoreIDsThanFitAreTakenOver: the memory for ids is full on all nodes, and one of them dies.
// The others have more than fit then, and producers go on.
func TestMoreIDsThanFitAreTakenOver(t *testing.T) {
	longtest.Require(t)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	c := cluster.New(t, 3)
	for _, n := range c.Nodes {
		n.Args(fmt.Sprintf("--memory=%d", memory))
		n.Start()
	}
	c.WaitReady()
	c.CreateTopic("t", 1, 3)
	h := &honest{t: t, client: c.Client(transactional("honest")...)}
	h.commit(ctx)
	c.WaitLeaders("__transaction_state")
	for _, n := range c.Nodes {
		invent(t, n.Addr(), 3*idMemory/1000, 1000)
	}
	c.Node(3).Kill()
	for _, n := range c.Running() {
		cluster.Eventually(t, time.Minute, "more ids than fit", func(ctx context.Context) error {
			m, err := n.Metrics(ctx)
			if bytes := m.Value("troupe_transaction_bytes"); err == nil && bytes <= idMemory {
				err = fmt.Errorf("they take %.0f bytes", bytes)
			}
			return err
		})
	}
	h.commit(ctx)
	if err := transact(ctx, c.Client(transactional("newcomer")...), "t", 1, "last", kgo.TryCommit); err != nil {
		t.Error(err)
	}
	c.Node(3).Restart()
}

// withinMemory watches what a node uses while something is done.
func withinMemory(t *testing.T, n *cluster.Node, what string, do func()) {
	t.Helper()
	pid, began, most := n.Pid(), time.Now(), int64(0)
	stop := repeat(20*time.Millisecond, func() {
		if used, err := cluster.AnonymousMemory(pid); err == nil { // not every system tells
			most = max(most, used)
		}
	})
	defer stop()
	do()
	stop()
	t.Logf("while %s: %s, %d MiB at most", what, time.Since(began).Round(time.Millisecond), most>>20)
	if most > memory+tolerance {
		t.Errorf("while %s the node used %d MiB of memory, and has %d", what, most>>20, memory>>20)
	}
}

// repeat does something again and again until stop has returned.
func repeat(pause time.Duration, do func()) (stop func()) {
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

// honest is a producer that commits one record after the other.
type honest struct {
	t       *testing.T
	client  *kgo.Client
	commits int
	slowest time.Duration // of those while ids were invented
}

func (h *honest) commit(ctx context.Context) {
	if err := transact(ctx, h.client, "t", 1, "honest", kgo.TryCommit); err != nil {
		h.t.Errorf("the honest producer, after %d transactions: %v", h.commits, err)
		return
	}
	h.commits++
}

func (h *honest) goOn(ctx context.Context) (stop func()) {
	return repeat(20*time.Millisecond, func() {
		began := time.Now()
		h.commit(ctx)
		h.slowest = max(h.slowest, time.Since(began).Round(time.Millisecond))
	})
}

// invent takes so many ids with so many digits, on some connections at once; those of them
// that the node coordinates.
func invent(t *testing.T, address string, ids, digits int) {
	const connections, together = 8, 250
	var next, again atomic.Int64
	var all sync.WaitGroup
	for range connections {
		conn := dial(t, address).conn
		all.Go(func() {
			for to := next.Add(together); to <= int64(ids); to = next.Add(together) {
				var names []string
				for i := to - together; i < to; i++ {
					names = append(names, fmt.Sprintf("invented-%0*d", digits, i))
				}
				for len(names) > 0 {
					var err error
					if names, err = take(conn, names); err != nil {
						t.Error(err)
						return
					}
					again.Add(int64(len(names)))
				}
			}
		})
	}
	all.Wait()
	t.Logf("%d times an id had to be asked for again", again.Load())
}

// take asks for ids without waiting in between, and returns those for which it is told to ask
// again.
func take(conn net.Conn, ids []string) (again []string, _ error) {
	var requests []byte
	for _, id := range ids {
		r := kmsg.NewPtrInitProducerIDRequest()
		r.Version, r.TransactionalID, r.TransactionTimeoutMillis = 1, &id, 60_000
		requests = append(requests, kmsg.NewRequestFormatter().AppendRequest(nil, r, 1)...)
	}
	_ = conn.SetDeadline(time.Now().Add(time.Minute))
	if _, err := conn.Write(requests); err != nil {
		return nil, err
	}
	answers := bufio.NewReader(conn)
	for _, id := range ids {
		frame, err := protocol.ReadFrame(answers, 1<<10, func(int) error { return nil })
		a := kmsg.InitProducerIDResponse{Version: 1}
		if err == nil {
			err = a.ReadFrom(frame[4:]) // behind the correlation id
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

// listAll is how many transactional ids a node lists, once it does.
func (w *wire) listAll() (ids int) {
	r := kmsg.NewPtrListTransactionsRequest()
	if code := soon(func() int16 {
		a := w.ask(r, 2).(*kmsg.ListTransactionsResponse)
		ids = len(a.TransactionStates)
		return a.ErrorCode
	}); code != 0 {
		w.t.Errorf("no ids are listed: %v", kerr.ErrorForCode(code))
	}
	return ids
}

// listTogether has so many clients list all ids at once: each gets them in the end.
func listTogether(t *testing.T, address string, clients int) {
	want := dial(t, address).listAll()
	var all sync.WaitGroup
	for range clients {
		w := dial(t, address)
		all.Go(func() {
			if got := w.listAll(); got != want {
				t.Errorf("one client is told of %d ids, and another of %d", want, got)
			}
		})
	}
	all.Wait()
}

// remembered is how many ids a node knows: as many as it has memory for, and not the one that was
// invented first.
func remembered(t *testing.T, n *cluster.Node, first who) int {
	t.Helper()
	w := dial(t, n.Addr())
	known := w.listAll()
	if known < idMemory/500 || known > idMemory/200 {
		t.Errorf("%d ids are known in %d MiB", known, idMemory>>20)
	}
	if got := kerr.ErrorForCode(w.describe(first.id)); got != kerr.TransactionalIDNotFound {
		t.Errorf("an id that made way is described: %v", got)
	}
	if got := kerr.ErrorForCode(w.add(first, "t", 0)); got != kerr.InvalidProducerIDMapping {
		t.Errorf("the producer of an id that made way begins a transaction: %v", got)
	}
	return known
}
