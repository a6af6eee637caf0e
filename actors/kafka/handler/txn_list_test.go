package handler

import (
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// txnCoordinators runs commands on several transaction coordinators, on the caller's goroutine.
type txnCoordinators struct {
	Transactions
	coords []*txn.Coordinator
}

// newTxnCoordinators creates five coordinators with transactional IDs named
// till-<coordinator>-<index>.
func newTxnCoordinators(idsPerCoordinator int) txnCoordinators {
	var all txnCoordinators
	for i := range 5 {
		coord := txn.New(txn.Config{MaxTimeoutMS: 1000, NextProducerID: func() (int64, bool) { return 1, true }})
		for k := range idsPerCoordinator {
			all.initProducer(coord, fmt.Sprintf("till-%d-%d", i, k))
			coord.Committed(1, len(coord.TakeWrites()))
		}
		all.coords = append(all.coords, coord)
	}
	return all
}

func (txnCoordinators) initProducer(coord *txn.Coordinator, id string) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, 1000
	coord.InitProducerID(1, r, func(kmsg.Response) {})
}

func (c txnCoordinators) LedPartitions() (all []int32) {
	for i := range c.coords {
		all = append(all, int32(i))
	}
	return all
}

func (c txnCoordinators) DoAtPartition(partition int32, _ bool, run TransactionCommand, _ func(*protocol.Error)) {
	run(1, c.coords[partition])
}

// suffixAuthorizer allows access to resources whose name ends with suffix.
type suffixAuthorizer struct {
	authz.Authorizer
	suffix string
}

func (a suffixAuthorizer) Allows(_ authz.Client, _ authz.Operation, r authz.Resource) bool {
	return strings.HasSuffix(r.Name, a.suffix)
}

// Unauthorized IDs are skipped without allocating response entries.
func TestListTransactionsFiltersBeforeAllocating(t *testing.T) {
	const idsPerCoordinator = 4000
	all, r := newTxnCoordinators(idsPerCoordinator), kmsg.NewPtrListTransactionsRequest()
	r.Version, r.TransactionalIDPattern = 2, kmsg.StringPtr("till-[012]-.*")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := callHandler[*kmsg.ListTransactionsResponse](t, &fakeCluster{authorizer: suffixAuthorizer{suffix: "-77"}},
		func(c *Call) {
			c.transactions = all
			listTransactions(c)
		}, r)
	runtime.ReadMemStats(&after)
	if got.ErrorCode != 0 || len(got.TransactionStates) != 3 {
		t.Errorf("got %+v, want 3 transactions", got)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 5*idsPerCoordinator*16 {
		t.Errorf("listing 3 of %d IDs allocated %d bytes, want at most 16 per ID", 5*idsPerCoordinator, allocated)
	}
}

// listTxnHandler serves ListTransactions and signals handled after querying all coordinators.
type listTxnHandler struct {
	server.Handler
	txns    txnCoordinators
	handled chan struct{}
}

func (*listTxnHandler) Supports(int16, int16) bool { return true }
func (*listTxnHandler) IsLongPoll(int16) bool      { return false }

func (l *listTxnHandler) Handle(r *server.Request, p *server.Pending) {
	listTransactions(&Call{Request: r, Cluster: &fakeCluster{}, transactions: l.txns, pending: p})
	l.handled <- struct{}{}
}

// Concurrent requests that exceed the response memory limit receive a retriable error.
func TestListTransactionsSharesMemoryLimit(t *testing.T) {
	const idsPerCoordinator, clients = 1000, 5 // as many as the memory for descriptions admits
	l := &listTxnHandler{txns: newTxnCoordinators(idsPerCoordinator), handled: make(chan struct{})}
	last := l.txns.coords[4]
	l.txns.initProducer(last, "late") // All requests wait for this write to commit.
	s, err := server.Listen(server.Options{
		Listeners: []server.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}}, Handler: l,
		Logger: slog.New(slog.DiscardHandler), ResponseBytes: 4 << 20, CloseGrace: time.Millisecond,
	})
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	defer s.Close()
	var all []net.Conn
	for range clients {
		c, err := net.Dial("tcp", s.Addresses()[0].String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(polltest.Deadline())
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrListTransactionsRequest(),
			1)); err != nil {
			t.Fatal(err)
		}
		<-l.handled
		all = append(all, c)
	}
	last.Committed(1, len(last.TakeWrites()))
	complete := 0
	for _, c := range all {
		frame, err := protocol.ReadFrame(c, 1<<20, func(int) error { return nil })
		got := kmsg.NewPtrListTransactionsResponse()
		// Skip the correlation ID and the empty tag section.
		if err != nil || got.ReadFrom(frame[4+1:]) != nil {
			t.Fatalf("reading the response: %v", err)
		}
		switch n := len(got.TransactionStates); {
		case got.ErrorCode == 0 && n == 5*idsPerCoordinator+1:
			complete++
		case got.ErrorCode != kerr.CoordinatorLoadInProgress.Code || n > 0:
			t.Errorf("got %d IDs with error %v, want a complete list or an empty retriable response",
				n, kerr.ErrorForCode(got.ErrorCode))
		}
	}
	if complete < 1 || complete > 4 {
		t.Errorf("%d concurrent 600 KB responses succeeded with a 4 MiB limit, want 1 to 4", complete)
	}
}
