package mutants

// transactionMutants affect transactions.
var transactionMutants = []Mutant{
	{
		Name:        "lso-ignores-open-txn",
		Description: "the last stable offset advances past an open transaction",
		Scenario:    "transactions",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/partition/transactions.go",
			Old: `
				if len(p.transactions.open) == 0 {
					return p.next`,
			New: `
				if len(p.transactions.open) == 0 || mutant.Enabled("lso-ignores-open-txn") {
					return p.next`,
		}},
	},
	{
		Name:        "stale-end-txn-accepted",
		Description: "a delayed EndTxn request ends the next transaction, even with transaction version 2",
		Scenario:    "transactions",
		MaxSeeds:    12,
		KnownSeed:   1,
		Patches: []Patch{{
			File: "protocol/coordination/txn/end.go",
			Old:  `case t.isEpochBumpRetry(r.ProducerID, r.ProducerEpoch):`,
			New: `
				case mutant.Enabled("stale-end-txn-accepted") && t.state == ongoing && t.producerID == r.ProducerID:
					return c.endTxnV2(now, t, r.Commit)
				case t.isEpochBumpRetry(r.ProducerID, r.ProducerEpoch):`,
		}},
	},
	{
		Name:        "markers-before-durable",
		Description: "the coordinator sends markers and responds before its decision is durable",
		Scenario:    "transactions",
		MaxSeeds:    20,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "protocol/coordination/txn/markers.go",
			Old:  `func (c *Coordinator) prepareTxn(t *transaction, prepared *txnMetadata, cause EndCause) *kerr.Error {`,
			New: `
				func (c *Coordinator) prepareTxn(t *transaction, prepared *txnMetadata, cause EndCause) *kerr.Error {
					if mutant.Enabled("markers-before-durable") {
						t.txnMetadata, t.cause = prepared, cause
						c.pendingMarkers = append(c.pendingMarkers, t.newPendingMarkers())
						return nil
					}`,
		}},
	},
	{
		Name:        "markers-not-resumed",
		Description: "a new coordinator does not send its predecessor's pending markers",
		Scenario:    "transactions",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "protocol/coordination/txn/coordinator.go",
			Old: `
				c.pendingMarkers = append(c.pendingMarkers, t.newPendingMarkers())
				} else {`,
			New: `
				if !mutant.Enabled("markers-not-resumed") {
						c.pendingMarkers = append(c.pendingMarkers, t.newPendingMarkers())
					}
				} else {`,
		}},
	},
	{
		Name:        "txn-join-hangs",
		Description: "a batched partition registration waits indefinitely for a rejected batch in its request",
		Scenario:    "transaction-burst",
		MaxSeeds:    12,
		KnownSeed:   0,
		Patches: []Patch{{
			File: "actors/node/internal/txnmgr/joinbatcher.go",
			Old:  `if t.expected == r {`,
			New:  `if t.expected == r && !mutant.Enabled("txn-join-hangs") {`,
		}},
	},
	{
		Name:        "lso-from-newest-txn",
		Description: "the last stable offset follows the newest open transaction and regresses when it ends",
		Scenario:    "transactions",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/partition/transactions.go",
			Old:  `return max(p.transactions.open[0].first, p.start)`,
			New: `
				if n := len(p.transactions.open); mutant.Enabled("lso-from-newest-txn") {
					return max(p.transactions.open[n-1].first, p.start)
				}
				return max(p.transactions.open[0].first, p.start)`,
		}},
	},
	{
		Name:        "abort-not-indexed",
		Description: "an aborted transaction is omitted from the index, so consumers read its records",
		Scenario:    "transactions",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "raft/partition/transactions.go",
			Old: `
				t.aborted = append(t.aborted, a)
				}`,
			New: `
				if mutant.Enabled("abort-not-indexed") && a.First%4 == 0 {
						return
					}
					t.aborted = append(t.aborted, a)
				}`,
		}},
	},
	{
		Name:        "aborted-offsets-retained",
		Description: "offsets remain pending after their transaction aborts",
		Scenario:    "transactions",
		MaxSeeds:    4,
		Patches: []Patch{{
			File: "protocol/coordination/group/offsets/transactions.go",
			Old:  `o, ok := g.removePendingOffset(k, producerID)`,
			New: `
				if mutant.Enabled("aborted-offsets-retained") && !commit {
					continue
				}
				o, ok := g.removePendingOffset(k, producerID)`,
		}},
	},
	{
		Name:        "stale-txn-verification",
		Description: "a batch whose transaction ended during verification opens a hanging transaction",
		Scenario:    "transactions",
		MaxSeeds:    200,
		KnownSeed:   64,
		Patches: []Patch{{
			File: "actors/replica/txn_verification.go",
			Old:  `if pending := v.pending[m.ProducerID]; pending != nil &&`,
			New: `
				if pending := v.pending[m.ProducerID]; pending != nil &&
					!mutant.Enabled("stale-txn-verification") &&`,
		}},
	},
}
