package handler

import (
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/group/consumer"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// transactionStates are the state names that Kafka exposes to clients.
var transactionStates = []string{
	"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "PrepareEpochFence",
}

// Version notes
//
//	1  minimum duration filter (KIP-994)
//	2  transactional ID pattern (KIP-1152)

// listTransactions lists the transactional IDs that this node coordinates and the client may
// describe.
func listTransactions(c *Call) {
	request := c.Body.(*kmsg.ListTransactionsRequest)
	r := request.ResponseKind().(*kmsg.ListTransactionsResponse)
	r.TransactionStates = []kmsg.ListTransactionsResponseTransactionState{}

	filter := txn.Filter{MinDurationMS: request.DurationFilterMillis, Producers: make(map[int64]bool)}
	for _, id := range request.ProducerIDFilters {
		filter.Producers[id] = true
	}
	for _, state := range distinct(request.StateFilters, func(s string) string { return s }) {
		known := slices.Contains(transactionStates, state)
		if !known {
			r.UnknownStateFilters = append(r.UnknownStateFilters, state)
		}
		if known || len(filter.States) == 0 { // One unknown state suffices to make the filter non-empty.
			filter.States = append(filter.States, state)
		}
	}
	filter.MatchID = func(id string) bool { return c.isAllowed(authz.Describe, authz.TransactionalID, id) }

	l := &listTxnState{call: c, response: r, filter: filter}
	if p := request.TransactionalIDPattern; p != nil && *p != "" {
		var err error
		l.pattern, err = consumer.CompileAnchoredRegex(*p)
		if err != nil {
			r.ErrorCode = kerr.InvalidRegularExpression.Code
			r.UnknownStateFilters = nil
			c.Respond(r)
			return
		}
	}

	l.pass = c.txnPass(&request.UnknownTags)
	l.collector = resultCollector{remaining: len(l.pass.led) + 1, done: func() { c.Go(l.respond) }}
	l.pass.run(l.listCoordinator, l.onCoordinatorError)
	l.collector.collect(func() {})
}

// txnEntries is a list of ListTransactions response entries.
type txnEntries = []kmsg.ListTransactionsResponseTransactionState

// txnEntryOverheadBytes is the estimated size of an entry, excluding its transactional ID.
const txnEntryOverheadBytes = 56

func txnEntriesSize(ids txnEntries) (n int) {
	for i := range ids {
		n += txnEntryOverheadBytes + len(ids[i].TransactionalID)
	}
	return n
}

// listTxnState collects a ListTransactions response from the local coordinators. The list can be
// very large and many clients can request it concurrently, so each partial result reserves response
// memory. If a reservation fails, the client receives a retriable error.
type listTxnState struct {
	call        *Call
	response    *kmsg.ListTransactionsResponse
	filter      txn.Filter
	pattern     *regexp.Regexp // nil matches all IDs
	outOfMemory atomic.Bool    // set when a memory reservation fails
	pass        *coordinatorPass[*txn.Coordinator]
	collector   resultCollector
	results     []txnEntries // guarded by collector.mu
}

// listCoordinator adds one coordinator's transactions to the result once they are committed. It
// runs on the coordinator.
func (l *listTxnState) listCoordinator(partition int32, now int64, coord *txn.Coordinator) {
	var entries txnEntries
	if !l.outOfMemory.Load() {
		entries = coord.List(now, l.filter)
	}
	reserved := l.call.pending.GrowResponse(txnEntriesSize(entries))
	if !reserved {
		l.outOfMemory.Store(true)
		l.addResult(partition, nil)
		return
	}

	coord.AfterCommitAll(func(err *kerr.Error) {
		switch {
		case err != nil:
			l.collector.collect(func() { l.releaseEntries(entries) })
		case l.pattern == nil:
			l.addResult(partition, entries)
		default: // Matching can be slow and must not block the coordinator.
			l.call.Go(func() { l.addResult(partition, l.filterByPattern(entries)) })
		}
	})
}

// filterByPattern returns the entries that match the pattern, and releases the memory reserved for
// the rest.
func (l *listTxnState) filterByPattern(entries txnEntries) (matched txnEntries) {
	for _, t := range entries {
		if l.pattern.MatchString(t.TransactionalID) {
			matched = append(matched, t)
		}
	}
	l.call.pending.GrowResponse(txnEntriesSize(matched) - txnEntriesSize(entries))
	return matched
}

// addResult stores one coordinator's entries. If any reservation has failed, it releases all
// results instead.
func (l *listTxnState) addResult(partition int32, entries txnEntries) {
	l.collector.collect(func() {
		l.results = append(l.results, entries)
		l.pass.cover(partition)
		if l.outOfMemory.Load() {
			l.releaseAll()
		}
	})
}

func (l *listTxnState) releaseEntries(entries txnEntries) {
	l.call.pending.GrowResponse(-txnEntriesSize(entries))
}

// releaseAll frees a failed request's results immediately, so that concurrent requests can
// complete.
func (l *listTxnState) releaseAll() {
	for _, entries := range l.results {
		l.releaseEntries(entries)
	}
	l.results = nil
}

func (l *listTxnState) onCoordinatorError(err *protocol.Error) {
	l.collector.collect(func() {
		if err.Kafka == kerr.CoordinatorLoadInProgress {
			l.response.ErrorCode = err.Kafka.Code
		}
	})
}

func (l *listTxnState) respond() {
	if l.outOfMemory.Load() {
		l.response.ErrorCode = kerr.CoordinatorLoadInProgress.Code // Clients retry this error.
		l.pass.coverage.Listed = nil
	}
	l.pass.tagResponse(&l.response.UnknownTags)

	if all := slices.Concat(l.results...); len(all) > 0 {
		l.response.TransactionStates = all
	}
	l.results = nil
	l.call.Respond(l.response)
}
