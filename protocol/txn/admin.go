package txn

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Describe describes a transactional id, as DescribeTransactions does; see When.
func (c *Coordinator) Describe(id string) kmsg.DescribeTransactionsResponseTransactionState {
	out := kmsg.NewDescribeTransactionsResponseTransactionState()
	out.TransactionalID, out.Topics = id, []kmsg.DescribeTransactionsResponseTransactionStateTopic{}
	t := c.ids[id]
	if t == nil {
		out.ErrorCode = kerr.TransactionalIDNotFound.Code
		if id == "" {
			out.ErrorCode = kerr.InvalidRequest.Code
		}
		out.StartTimestamp, out.ProducerID, out.ProducerEpoch = None, None, None
		return out
	}
	out.State, out.TimeoutMillis, out.StartTimestamp = t.state.String(), t.timeout, t.started
	out.ProducerID, out.ProducerEpoch = t.producer, t.epoch
	for _, in := range t.topics {
		topic := kmsg.NewDescribeTransactionsResponseTransactionStateTopic()
		topic.Topic, topic.Partitions = in.Name, slices.Clone(in.Partitions)
		out.Topics = append(out.Topics, topic)
	}
	return out
}

// Unfinished are the states of transactions that are not over.
var Unfinished = []string{ongoing.String(), prepareCommit.String(), prepareAbort.String()}

// Filter says which transactional ids are listed; the zero value takes all.
type Filter struct {
	States    []string // by Kafka's names
	Producers map[int64]bool
	// LongerMS takes only transactions that have been open for longer, if it is more than 0.
	LongerMS int64
	// Known takes only the ids that it is true of, unless it is nil. It has to be quick.
	Known func(id string) bool
}

// List lists transactional ids, in order.
func (c *Coordinator) List(now int64, f Filter) []kmsg.ListTransactionsResponseTransactionState {
	var all []kmsg.ListTransactionsResponseTransactionState
	for _, t := range c.ids {
		if !f.takes(now, t) {
			continue
		}
		out := kmsg.NewListTransactionsResponseTransactionState()
		out.TransactionalID, out.ProducerID, out.TransactionState = t.id, t.producer, t.state.String()
		all = append(all, out)
	}
	slices.SortFunc(all, func(a, b kmsg.ListTransactionsResponseTransactionState) int {
		return cmp.Compare(a.TransactionalID, b.TransactionalID)
	})
	return all
}

func (f *Filter) takes(now int64, t *transaction) bool {
	switch {
	case len(f.States) > 0 && !slices.Contains(f.States, t.state.String()):
		return false
	case len(f.Producers) > 0 && !f.Producers[t.producer]:
		return false
	case f.LongerMS > 0 && (t.over() || now-t.started <= f.LongerMS):
		return false
	}
	return f.Known == nil || f.Known(t.id)
}

// Surveyed is how the transactions of a partition are, for those who observe.
type Surveyed struct {
	IDs int `json:"IDs"` // transactional ids that are known
	// of all transactions that are not over those that began first, at most as many as asked for
	Open []Open `json:"Open"`
	All  int    `json:"All"` // transactions that are not over
}

// Open is a transaction that is not over.
type Open struct {
	TransactionalID string `json:"TransactionalID"`
	ProducerID      int64  `json:"ProducerID"`
	ProducerEpoch   int16  `json:"ProducerEpoch"`
	State           string `json:"State"` // Ongoing, PrepareCommit or PrepareAbort
	Began           int64  `json:"Began"` // ms since the epoch
	// Until is when the coordinator aborts it; 0 if its end is decided and partitions are told.
	Until  int64   `json:"Until"`
	Topics []Topic `json:"Topics"`
}

// Survey tells how transactions are, with so many of those that are not over.
func (c *Coordinator) Survey(most int) Surveyed {
	s := Surveyed{IDs: len(c.ids), All: len(c.open)}
	open := slices.SortedFunc(maps.Values(c.open), func(a, b *transaction) int {
		return cmp.Or(cmp.Compare(a.started, b.started), cmp.Compare(a.id, b.id))
	})
	for _, t := range open[:min(most, len(open))] {
		one := Open{t.id, t.producer, t.epoch, t.state.String(), t.started, 0, t.topics}
		if t.state == ongoing {
			one.Until = t.due
		}
		s.Open = append(s.Open, one)
	}
	return s
}
