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
	"github.com/troupe-mq/troupe/protocol/txn"
)

// tills are coordinators of transactions whose turn is the caller's.
type tills struct {
	Transactions
	cores []*txn.Coordinator
}

// newTills makes five coordinators with so many ids each: till-0-0 and so on.
func newTills(each int) tills {
	var all tills
	for i := range 5 {
		coord := txn.New(txn.Config{MaxTimeoutMS: 1000, NextProducerID: func() (int64, bool) { return 1, true }})
		for k := range each {
			all.take(coord, fmt.Sprintf("till-%d-%d", i, k))
			coord.Committed(1, len(coord.TakeWrites()))
		}
		all.cores = append(all.cores, coord)
	}
	return all
}

func (tills) take(coord *txn.Coordinator, id string) {
	r := kmsg.NewPtrInitProducerIDRequest()
	r.TransactionalID, r.TransactionTimeoutMillis = &id, 1000
	coord.InitProducerID(1, r, func(kmsg.Response) {})
}

func (s tills) DoAll(run TransactionCommand, _ func(*protocol.Error)) int {
	for _, coord := range s.cores {
		run(1, coord)
	}
	return len(s.cores)
}

// suffixed allows what has a name that ends so.
type suffixed struct {
	authz.Authorizer
	in string
}

func (e suffixed) Allows(_ authz.Client, _ authz.Operation, r authz.Resource) bool {
	return strings.HasSuffix(r.Name, e.in)
}

// What a client may not know of is not gathered for it.
func TestTransactionalIDsAreLeftOutWhileTheyAreGathered(t *testing.T) {
	const each = 4000
	all, r := newTills(each), kmsg.NewPtrListTransactionsRequest()
	r.Version, r.TransactionalIDPattern = 2, kmsg.StringPtr("till-[012]-.*")
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := answer[*kmsg.ListTransactionsResponse](t, &fakeCluster{authorizer: suffixed{in: "-77"}}, func(c *Call) {
		c.transactions = all
		listTransactions(c)
	}, r)
	runtime.ReadMemStats(&after)
	if got.ErrorCode != 0 || len(got.TransactionStates) != 3 {
		t.Errorf("listed are %+v", got)
	}
	if took := after.TotalAlloc - before.TotalAlloc; took > 5*each*16 {
		t.Errorf("three of %d ids took %d bytes", 5*each, took)
	}
}

// lister lists transactional ids, and tells the test when all coordinators were asked.
type lister struct {
	server.Handler
	tills tills
	taken chan struct{}
}

func (*lister) Supports(int16, int16) bool { return true }
func (*lister) IsLongPoll(int16) bool      { return false }

func (l *lister) Handle(r *server.Request, p *server.Pending) {
	listTransactions(&Call{Request: r, Cluster: &fakeCluster{}, transactions: l.tills, pending: p})
	l.taken <- struct{}{}
}

// Of many who list at once, those for whom there is no memory are told to ask again.
func TestListsOfTransactionalIDsAreBoundedTogether(t *testing.T) {
	const each, clients = 1000, 20
	l := &lister{tills: newTills(each), taken: make(chan struct{})}
	last := l.tills.cores[4]
	l.tills.take(last, "late") // all lists wait until this is committed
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
		c.SetDeadline(time.Now().Add(time.Minute))
		if _, err := c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, kmsg.NewPtrListTransactionsRequest(), 1)); err != nil {
			t.Fatal(err)
		}
		<-l.taken
		all = append(all, c)
	}
	last.Committed(1, len(last.TakeWrites()))
	whole := 0
	for _, c := range all {
		frame, err := protocol.ReadFrame(c, 1<<20, func(int) error { return nil })
		got := kmsg.NewPtrListTransactionsResponse()
		if err != nil || got.ReadFrom(frame[4+1:]) != nil { // the correlation id, and no tags
			t.Fatalf("no answer: %v", err)
		}
		switch n := len(got.TransactionStates); {
		case got.ErrorCode == 0 && n == 5*each+1:
			whole++
		case got.ErrorCode != kerr.CoordinatorLoadInProgress.Code || n > 0:
			t.Errorf("%d ids are listed, with %v", n, kerr.ErrorForCode(got.ErrorCode))
		}
	}
	if whole < 1 || whole > 6 {
		t.Errorf("%d lists of 600 KB were in memory at once, and answers have 4 MiB", whole)
	}
}
