package handler

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// describeTransactions returns the state of each requested transactional ID (KIP-664). It omits
// topics that the client may not describe.
func describeTransactions(c *Call) {
	request := c.Body.(*kmsg.DescribeTransactionsRequest)
	r := request.ResponseKind().(*kmsg.DescribeTransactionsResponse)
	ids := distinct(request.TransactionalIDs, func(id string) string { return id })
	r.TransactionStates = make([]kmsg.DescribeTransactionsResponseTransactionState, len(ids))

	all := &resultCollector{remaining: len(ids) + 1, done: func() { c.Respond(r) }}
	for i, id := range ids {
		reject := func(err *kerr.Error) {
			out := kmsg.NewDescribeTransactionsResponseTransactionState()
			out.TransactionalID = id
			out.ErrorCode = err.Code
			all.collect(func() { r.TransactionStates[i] = out })
		}

		c.Transaction(id, authz.Describe).DoLinearizable(func(_ int64, coord *txn.Coordinator) {
			out := coord.Describe(id)
			out.Topics = slices.DeleteFunc(out.Topics,
				func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
					return !c.isAllowed(authz.Describe, authz.Topic, t.Topic)
				})

			coord.AfterCommit(id, func(err *kerr.Error) {
				if err != nil {
					reject(err)
					return
				}
				all.collect(func() { r.TransactionStates[i] = out })
			})
		}, func(err *protocol.Error) { reject(err.Kafka) })
	}

	all.collect(func() {})
}
