package txn

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe returns the DescribeTransactions result for id. It reads uncommitted state, so the
// caller must defer the response with AfterCommit.
func (c *Coordinator) Describe(id string) kmsg.DescribeTransactionsResponseTransactionState {
	out := kmsg.NewDescribeTransactionsResponseTransactionState()
	out.TransactionalID = id
	out.Topics = []kmsg.DescribeTransactionsResponseTransactionStateTopic{}

	t := c.transactions[id]
	if t == nil {
		out.ErrorCode = kerr.TransactionalIDNotFound.Code
		if id == "" {
			out.ErrorCode = kerr.InvalidRequest.Code
		}
		out.StartTimestamp = None
		out.ProducerID = None
		out.ProducerEpoch = None
		return out
	}

	out.State = t.state.String()
	out.TimeoutMillis = t.timeoutMS
	out.StartTimestamp = t.startTime
	out.ProducerID = t.producerID
	out.ProducerEpoch = t.epoch
	for _, added := range t.topics {
		topic := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
		topic.Topic = added.Name
		topic.Partitions = slices.Clone(added.Partitions)
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// OpenStates lists the state names of incomplete transactions.
var OpenStates = []string{ongoing.String(), prepareCommit.String(), prepareAbort.String()}

// Filter selects the transactional IDs returned by List. The zero value matches all IDs.
type Filter struct {
	States    []string // Kafka state names
	Producers map[int64]bool
	// MinDurationMS, if positive, excludes IDs whose latest transaction started within this duration. As in Kafka,
	// completed transactions and IDs without a transaction can match.
	MinDurationMS int64
	// MatchID, if non-nil, selects only IDs for which it returns true. It must be fast.
	MatchID func(id string) bool
}

// List returns the transactions that match f, sorted by transactional ID.
func (c *Coordinator) List(now int64, f Filter) []kmsg.ListTransactionsResponseTransactionState {
	var all []kmsg.ListTransactionsResponseTransactionState
	for _, t := range c.transactions {
		if !f.matches(now, t) {
			continue
		}
		out := kmsg.NewListTransactionsResponseTransactionState()
		out.TransactionalID = t.id
		out.ProducerID = t.producerID
		out.TransactionState = t.state.String()
		all = append(all, out)
	}

	slices.SortFunc(all, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
		return cmp.Compare(a.TransactionalID, b.TransactionalID)
	})
	return all
}

func (f *Filter) matches(now int64, t *transaction) bool {
	switch {
	case len(f.States) > 0 && !slices.Contains(f.States, t.state.String()):
		return false
	case len(f.Producers) > 0 && !f.Producers[t.producerID]:
		return false
	case f.MinDurationMS > 0 && now-t.startTime <= f.MinDurationMS:
		return false
	}
	return f.MatchID == nil || f.MatchID(t.id)
}

// Stats summarizes the transactions of a coordinator partition for monitoring.
type Stats struct {
	IDs int `json:"IDs"` // number of transactional IDs
	// Open lists the oldest incomplete transactions, up to the requested limit.
	Open      []OpenTransaction `json:"Open"`
	OpenCount int               `json:"OpenCount"` // total number of incomplete transactions
}

// OpenTransaction describes an incomplete transaction.
type OpenTransaction struct {
	TransactionalID string `json:"TransactionalID"`
	ProducerID      int64  `json:"ProducerID"`
	ProducerEpoch   int16  `json:"ProducerEpoch"`
	State           string `json:"State"`     // Ongoing, PrepareCommit or PrepareAbort
	StartTime       int64  `json:"StartTime"` // Unix milliseconds
	// Deadline is the time at which the coordinator aborts the transaction, or 0 if markers are
	// already being written.
	Deadline int64   `json:"Deadline"`
	Topics   []Topic `json:"Topics"`
}

// Stats returns transaction counts and up to limit of the oldest open transactions.
func (c *Coordinator) Stats(limit int) Stats {
	s := Stats{IDs: len(c.transactions), OpenCount: len(c.open)}
	open := slices.SortedFunc(maps.Values(c.open), func(a, b *transaction) int {
		return cmp.Or(cmp.Compare(a.startTime, b.startTime), cmp.Compare(a.id, b.id))
	})

	for _, t := range open[:min(limit, len(open))] {
		info := OpenTransaction{
			TransactionalID: t.id,
			ProducerID:      t.producerID,
			ProducerEpoch:   t.epoch,
			State:           t.state.String(),
			StartTime:       t.startTime,
			Topics:          t.topics,
		}
		if t.state == ongoing {
			info.Deadline = t.deadline
		}
		s.Open = append(s.Open, info)
	}
	return s
}
