package txnmgr

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
)

// txnCounters counts the transactions ended by this node.
type txnCounters struct {
	committed     atomic.Uint64
	aborted       [txn.NumEndCauses]atomic.Uint64
	markerLatency latency.Histogram // nanoseconds from the decision until all markers were committed
}

func (c *txnCounters) recordDecision(e *txn.PendingMarkers) {
	if e.Commit && e.Cause != txn.CauseFailover {
		c.committed.Add(1)
	} else {
		c.aborted[e.Cause].Add(1)
	}
}

func (c *txnCounters) recordCompletion(now int64, e *txn.PendingMarkers) {
	elapsedMS := max(now-e.PrepareTime, 0)
	c.markerLatency.Record(elapsedMS * int64(time.Millisecond))
}

// OpenStats describes the current state of the local transaction coordinators.
type OpenStats struct {
	Complete bool `json:"Complete"` // all coordinators responded
	IDs      int  `json:"IDs"`      // transactional ids
	Open     int  `json:"Open"`     // incomplete transactions
	// Oldest lists up to maxOldestTxns incomplete transactions, oldest first.
	Oldest []txn.OpenTransaction `json:"Oldest"`
	Age    time.Duration         `json:"Age"` // age of the oldest incomplete transaction
}

// Stats holds the transaction metrics that are available without the coordinators.
type Stats struct {
	// Committed and Aborted count decisions since the node started. Aborted is indexed by cause.
	// Its takeover entry counts both commits and aborts decided by a previous coordinator.
	Committed uint64                   `json:"Committed"`
	Aborted   [txn.NumEndCauses]uint64 `json:"Aborted"`
	Markers   int64                    `json:"Markers"` // markers not yet committed
	// nanoseconds from the decision until all markers were committed
	MarkerLatency  latency.Counts `json:"MarkerLatency"`
	Bytes          int64          `json:"Bytes"`          // estimated memory used by transaction state
	CorruptRecords int64          `json:"CorruptRecords"` // records that could not be read
}

// maxOldestTxns is the maximum length of OpenStats.Oldest.
const maxOldestTxns = 100

// Stats returns the node's transaction statistics. It does not block.
func (m *Manager) Stats() Stats {
	stats := Stats{
		Committed:      m.counts.committed.Load(),
		MarkerLatency:  m.counts.markerLatency.Read(),
		Bytes:          m.Bytes(),
		CorruptRecords: m.CorruptRecords(),
	}
	for i := range stats.Aborted {
		stats.Aborted[i] = m.counts.aborted[i].Load()
	}

	m.sender.mu.Lock()
	stats.Markers = m.sender.unsent
	m.sender.mu.Unlock()
	return stats
}

// Read queries the local coordinators. It omits those that fail or do not respond before ctx is
// done.
func (m *Manager) Read(ctx context.Context) OpenStats {
	responses := nodectx.NewCollector[txn.Stats]()
	count := m.DoAll(func(_ int64, c *txn.Coordinator) { responses.Add(c.Stats(maxOldestTxns)) },
		func(*protocol.Error) { responses.Add() })
	responses.Expect(count)
	received := responses.Wait(ctx, m.nodeCtx)

	stats := OpenStats{Complete: len(received) == count}
	for _, s := range received {
		stats.IDs += s.IDs
		stats.Open += s.OpenCount
		stats.Oldest = append(stats.Oldest, s.Open...)
	}

	slices.SortFunc(stats.Oldest, func(a, b txn.OpenTransaction) int {
		return cmp.Or(cmp.Compare(a.StartTime, b.StartTime), cmp.Compare(a.TransactionalID, b.TransactionalID))
	})
	stats.Oldest = stats.Oldest[:min(len(stats.Oldest), maxOldestTxns)]
	if len(stats.Oldest) > 0 {
		ageMS := max(m.nodeCtx.Now().UnixMilli()-stats.Oldest[0].StartTime, 0)
		stats.Age = time.Duration(ageMS) * time.Millisecond
	}
	return stats
}

// errCoordinatorUnavailable is returned when a local coordinator fails or times out.
var errCoordinatorUnavailable = errors.New("node: not all transaction coordinators responded")

// ProducersWithOpenTxns returns the given producers that have an incomplete transaction at a local
// coordinator.
func (m *Manager) ProducersWithOpenTxns(ctx context.Context, producers []int64) ([]int64, error) {
	filter := txn.Filter{States: txn.OpenStates, Producers: make(map[int64]bool)}
	for _, id := range producers {
		filter.Producers[id] = true
	}

	responses := nodectx.NewCollector[[]kmsg.ListTransactionsResponseTransactionState]()
	count := m.DoAll(
		func(now int64, c *txn.Coordinator) { responses.Add(c.List(now, filter)) },
		func(*protocol.Error) { responses.Add() })
	responses.Expect(count)
	got := responses.Wait(ctx, m.nodeCtx)
	if len(got) < count {
		return nil, errCoordinatorUnavailable
	}

	var known []int64
	for _, all := range got {
		for _, x := range all {
			known = append(known, x.ProducerID)
		}
	}
	return known, nil
}
