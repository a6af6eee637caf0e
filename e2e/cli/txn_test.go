package cli

import (
	"github.com/twmb/franz-go/pkg/kgo"
)

// testTransactions lists, diagnoses and aborts a transaction that its producer leaves open.
func testTransactions(s shell) {
	s.checkCommands(expect{line: "topic create paid -p 1", out: "paid created"})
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
	s.checkCommands(
		expect{line: "txn list", out: "TRANSACTIONAL-ID STATE PRODUCER-ID COORDINATOR till-1 Ongoing"},
		expect{line: "txn list --state Empty", out: "COORDINATOR"},
		expect{line: "txn describe till-1", out: "paid-0"},
		expect{line: "txn describe nobody", err: "nobody: TRANSACTIONAL_ID_NOT_FOUND", code: 1},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET paid 0"},
		expect{
			line: "explain stuck paid/0",
			out:  "an open transaction in paid-0 is blocking read_committed consumers",
		},
		expect{line: "explain stuck paid/0", out: "troupe txn abort till-1"},
		expect{line: "explain txn till-1", out: "transaction till-1 has been open for", err: ""},
		expect{
			line: "explain txn till-1",
			out: "in 1 partition; read_committed consumers are waiting for 1 offset in paid-0 cause " +
				"its producer has neither committed nor aborted it",
		},
		expect{line: "explain txn nobody", err: "nobody: TRANSACTIONAL_ID_NOT_FOUND", code: 1},
		expect{line: "consume paid -e --read-committed"},
		expect{line: "consume paid -e", out: "x"},
		expect{line: "txn abort till-1", out: "Ongoing", err: "rerun with --yes", code: 1},
		expect{line: "txn abort till-1 --yes", out: "till-1 aborted"},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET"},
	)
	s.awaitOutput(expect{line: "explain txn till-1", out: "transaction till-1 is not open"})
	healthy := s.client(kgo.TransactionalID("till-2"), kgo.DefaultProduceTopic("refunds"))
	s.checkCommands(expect{line: "topic create refunds -p 1", out: "refunds created"})
	for range 2 { // Aborting a committed transaction fails and does not fence the producer.
		begin(healthy)
		if err := healthy.EndTransaction(s.t.Context(), kgo.TryCommit); err != nil {
			s.t.Fatal(err)
		}
		s.checkCommands(expect{
			line: "txn abort till-2 --yes",
			err:  "till-2: no open transaction to abort: the state is",
			code: 1,
		})
	}
	if s.kafka != nil {
		return // The remaining checks require fault injection.
	}
	s.cluster.InjectHangingTransaction("paid", 0, 4711)
	s.checkCommands(
		expect{line: "explain stuck paid/0", out: "troupe txn hanging paid --abort"},
		expect{line: "txn hanging paid", out: "paid 0 4711"},
		expect{line: "txn hanging paid --abort", out: "paid 0 4711", err: "rerun with --yes", code: 1},
		expect{line: "txn hanging paid --abort --yes", out: "paid-0 aborted"},
		expect{line: "txn producers paid", out: "OPEN-SINCE-OFFSET"},
	)
	s.checkCommands(
		expect{line: "produce paid after", err: "1 record"},
		expect{line: "consume paid -e --read-committed", out: "after"},
	)
}
