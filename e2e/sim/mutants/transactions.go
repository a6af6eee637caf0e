package mutants

// ofTransactions are the bugs that it takes transactions to find.
var ofTransactions = []Bug{
	{
		Name: "passed-open", World: "transactions", Seeds: 4, File: "raft/partition/transactions.go",
		Why: "the last stable offset goes past an open transaction",
		Old: "	if len(p.transactions.open) == 0 {\n		return p.next\n",
		New: "	if len(p.transactions.open) == 0 || planted.Is(\"passed-open\") {\n		return p.next\n",
	},
	{
		Name: "late-end", World: "transactions", Seeds: 12, Seed: 1, File: "protocol/txn/end.go",
		Why: "an EndTxn that comes late ends the next transaction, by version 2 as well",
		Old: "	case t.following(r.ProducerID, r.ProducerEpoch):\n",
		New: "	case planted.Is(\"late-end\") && t.state == ongoing && t.producer == r.ProducerID:\n		return c.endTxnV2(now, t, r.Commit)\n	case t.following(r.ProducerID, r.ProducerEpoch):\n",
	},
	{
		Name: "early-markers", World: "transactions", Seeds: 20, File: "protocol/txn/ending.go",
		Why: "partitions and producer are told of a transaction's end before the decision is in the log",
		Old: "func (c *Coordinator) decide(t *transaction, to *entry, why Cause) *kerr.Error {\n",
		New: `func (c *Coordinator) decide(t *transaction, to *entry, why Cause) *kerr.Error {
	if planted.Is("early-markers") {
		t.entry, t.cause = to, why
		c.endings = append(c.endings, t.tell())
		return nil
	}
`,
	},
	{
		Name: "dropped-markers", World: "transactions", Seeds: 4, File: "protocol/txn/coordinator.go",
		Why: "a coordinator does not go on with the markers of the one before it",
		Old: "			c.endings = append(c.endings, t.tell())\n		} else {\n",
		New: "			if !planted.Is(\"dropped-markers\") {\n				c.endings = append(c.endings, t.tell())\n			}\n		} else {\n",
	},
	{
		Name: "lingering-lost", World: "rush", Seeds: 24, Seed: 3, File: "actors/node/internal/txnmgr/sender.go",
		Why: "markers that linger are lost when those of another transaction come",
		Old: "	s.lingering = append(s.lingering, all...)\n",
		New: "	if planted.Is(\"lingering-lost\") {\n		s.lingering = nil\n	}\n	s.lingering = append(s.lingering, all...)\n",
	},
	{
		Name: "awaited-joins", World: "rush", Seeds: 12, File: "actors/node/internal/txnmgr/gather.go",
		Why: "a join waits for ever for one of its request whose batch was refused",
		Old: "			if t.rest == r {\n",
		New: "			if t.rest == r && !planted.Is(\"awaited-joins\") {\n",
	},
	{
		Name: "latest-open", World: "transactions", Seeds: 4, File: "raft/partition/transactions.go",
		Why: "the last stable offset is where the latest open transaction began, so that it goes back when that ends",
		Old: "	return max(p.transactions.open[0].first, p.start)\n",
		New: "	if n := len(p.transactions.open); planted.Is(\"latest-open\") {\n		return max(p.transactions.open[n-1].first, p.start)\n	}\n	return max(p.transactions.open[0].first, p.start)\n",
	},
	{
		Name: "unlisted-abort", World: "transactions", Seeds: 4, File: "raft/partition/transactions.go",
		Why: "an aborted transaction is missing in the index of those, and its records are read",
		Old: "	t.aborted = append(t.aborted, a)\n}",
		New: "	if planted.Is(\"unlisted-abort\") && a.First%4 == 0 {\n		return\n	}\n	t.aborted = append(t.aborted, a)\n}",
	},
	{
		Name: "kept-offsets", World: "transactions", Seeds: 4, File: "protocol/group/offsets/transactions.go",
		Why: "offsets stay pending when their transaction is aborted",
		Old: "		o, ok := g.unpend(k, by)\n",
		New: "		if planted.Is(\"kept-offsets\") && !commit {\n			continue\n		}\n		o, ok := g.unpend(k, by)\n",
	},
	{
		Name: "unguarded-verification", World: "transactions", Seeds: 200, Seed: 3, File: "actors/replica/join.go",
		Why: "a batch is taken for a transaction that ended while its coordinator was asked, and opens one that nobody ends",
		Old: "	if waits := j.by[m.ProducerID]; waits != nil &&",
		New: "	if waits := j.by[m.ProducerID]; waits != nil && !planted.Is(\"unguarded-verification\") &&",
	},
}
