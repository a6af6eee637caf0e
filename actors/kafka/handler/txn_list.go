package handler

import (
	"math"
	"regexp"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group/consumer"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// transactionStates are those that Kafka's coordinator tells clients of.
var transactionStates = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "PrepareEpochFence"}

// Version notes
//
//	1  transactions that have lasted for some time (KIP-994)
//	2  ids by a pattern (KIP-1152)

// listTransactions lists the transactional ids that this node coordinates, as far as the client may
// describe them.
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
		if known || len(filter.States) == 0 { // of those that are not known one is enough
			filter.States = append(filter.States, state)
		}
	}
	filter.MatchID = func(id string) bool { return c.isAllowed(authz.Describe, authz.TransactionalID, id) }
	l := &listing{call: c, response: r, filter: filter}
	if p := request.TransactionalIDPattern; p != nil && *p != "" {
		var err error
		if l.pattern, err = consumer.WholeNames(*p); err != nil {
			r.ErrorCode, r.UnknownStateFilters = kerr.InvalidRegularExpression.Code, nil
			c.Respond(r)
			return
		}
	}
	// Answers may come before it is known how many there will be, so the count starts at what cannot
	// be reached.
	l.all = resultCollector{remaining: math.MaxInt32, done: func() { c.Go(l.answer) }}
	requested := c.ForEachTxnCoordinator(l.gather, l.refused)
	l.all.collect(func() { l.all.remaining -= math.MaxInt32 - requested - 1 })
}

// idList has transactional ids as a client is told of them.
type idList = []kmsg.ListTransactionsResponseTransactionState

// listedBytes is what one of them takes beside its name, about.
const listedBytes = 56

func bytesOfListed(ids idList) (n int) {
	for i := range ids {
		n += listedBytes + len(ids[i].TransactionalID)
	}
	return n
}

// listing is a list that is gathered from the coordinators of a node, a piece from each. It may be
// of all ids that the node has memory for, and any number of clients may ask at once: the pieces
// take memory for answers, and where there is none the client is told to ask again.
type listing struct {
	call     *Call
	response *kmsg.ListTransactionsResponse
	filter   txn.Filter
	pattern  *regexp.Regexp // nil takes all
	crowded  atomic.Bool    // there was no memory for a piece
	all      resultCollector
	pieces   []idList // guarded by all
}

// gather takes the piece of a coordinator, on its turn.
func (l *listing) gather(now int64, coord *txn.Coordinator) {
	var piece idList
	if !l.crowded.Load() {
		piece = coord.List(now, l.filter)
	}
	if !l.call.pending.GrowResponse(bytesOfListed(piece)) {
		l.crowded.Store(true)
		l.keep(nil)
		return
	}
	coord.AfterCommitAll(func(err *kerr.Error) {
		switch {
		case err != nil:
			l.all.collect(func() { l.drop(piece) })
		case l.pattern == nil:
			l.keep(piece)
		default: // beside the coordinator's turn: a pattern may take long
			l.call.Go(func() { l.keep(l.matching(piece)) })
		}
	})
}

// matching returns those of a piece that the pattern takes, and drops the others.
func (l *listing) matching(piece idList) (kept idList) {
	for _, t := range piece {
		if l.pattern.MatchString(t.TransactionalID) {
			kept = append(kept, t)
		}
	}
	l.call.pending.GrowResponse(bytesOfListed(kept) - bytesOfListed(piece))
	return kept
}

// keep notes the piece of a coordinator, unless the list cannot become whole.
func (l *listing) keep(piece idList) {
	l.all.collect(func() {
		if l.pieces = append(l.pieces, piece); l.crowded.Load() {
			l.dropAll()
		}
	})
}

func (l *listing) drop(piece idList) { l.call.pending.GrowResponse(-bytesOfListed(piece)) }

// dropAll gives back at once what is of no use any more, so that of many lists some become whole.
func (l *listing) dropAll() {
	for _, piece := range l.pieces {
		l.drop(piece)
	}
	l.pieces = nil
}

func (l *listing) refused(err *protocol.Error) {
	l.all.collect(func() {
		if err.Kafka == kerr.CoordinatorLoadInProgress {
			l.response.ErrorCode = err.Kafka.Code
		}
	})
}

func (l *listing) answer() {
	if l.crowded.Load() {
		l.response.ErrorCode = kerr.CoordinatorLoadInProgress.Code // the one that clients ask again for
	}
	if all := slices.Concat(l.pieces...); len(all) > 0 {
		l.response.TransactionStates = all
	}
	l.pieces = nil
	l.call.Respond(l.response)
}
