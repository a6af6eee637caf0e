package cli

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// transactions: one that its producer leaves open is seen, blamed and ended.
func transactions(s shell) {
	s.expects(expect{line: "topic create paid -p 1", out: "paid created"})
	begin := func(p *kgo.Client) {
		s.t.Helper()
		err := p.BeginTransaction()
		if err == nil {
			err = p.ProduceSync(s.t.Context(), kgo.StringRecord("x")).FirstErr()
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	begin(s.client(kgo.TransactionalID("till-1"), kgo.DefaultProduceTopic("paid")))
	s.expects(
		expect{line: "txn list", out: "TRANSACTIONAL-ID STATE PRODUCER-ID COORDINATOR till-1 Ongoing"},
		expect{line: "txn list --state Empty", out: "COORDINATOR"},
		expect{line: "txn describe till-1", out: "paid-0"},
		expect{line: "txn describe nobody", err: "nobody: TRANSACTIONAL_ID_NOT_FOUND", code: 1},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET paid 0"},
		expect{line: "explain stuck paid/0", out: "cause a transaction is open in paid-0: who reads what is committed gets no further"},
		expect{line: "explain stuck paid/0", out: "troupe txn abort till-1"},
		expect{line: "explain txn till-1", out: "the transaction of till-1 is open for", err: ""},
		expect{line: "explain txn till-1", out: "in 1 partitions; who reads what is committed waits for 1 offsets of paid-0 cause its producer has neither committed nor aborted it"},
		expect{line: "explain txn nobody", err: "nobody: TRANSACTIONAL_ID_NOT_FOUND", code: 1},
		expect{line: "consume paid -e --read-committed"},
		expect{line: "consume paid -e", out: "x"},
		expect{line: "txn abort till-1", out: "Ongoing", err: "this is the plan", code: 1},
		expect{line: "txn abort till-1 --yes", out: "till-1 aborted"},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET"},
	)
	s.awaits(expect{line: "explain txn till-1", out: "the transaction of till-1 is over"})
	healthy := s.client(kgo.TransactionalID("till-2"), kgo.DefaultProduceTopic("refunds"))
	s.expects(expect{line: "topic create refunds -p 1", out: "refunds created"})
	for range 2 { // what is committed is not aborted, and its producer goes on
		begin(healthy)
		if err := healthy.EndTransaction(s.t.Context(), kgo.TryCommit); err != nil {
			s.t.Fatal(err)
		}
		s.expects(expect{line: "txn abort till-2 --yes", err: "till-2: no transaction is open that could be aborted: the state is", code: 1})
	}
	if s.kafka != nil {
		return // the rest takes a fault of troupetest
	}
	s.cluster.InjectHangingTransaction("paid", 0, 4711)
	s.expects(
		expect{line: "explain stuck paid/0", out: "troupe txn hanging paid --abort"},
		expect{line: "txn hanging paid", out: "paid 0 4711"},
		expect{line: "txn hanging paid --abort", out: "paid 0 4711", err: "this is the plan", code: 1},
		expect{line: "txn hanging paid --abort --yes", out: "paid-0 aborted"},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET"},
	)
	s.expects(
		expect{line: "produce paid after", err: "1 record"},
		expect{line: "consume paid -e --read-committed", out: "after"},
	)
}
