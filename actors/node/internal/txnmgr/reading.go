package txnmgr

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// counts are of transactions that this node had end.
type counts struct {
	committed atomic.Uint64
	aborted   [txn.Causes]atomic.Uint64
	markers   latency.Histogram // ns from the decision until all partitions knew
}

func (c *counts) decided(e *txn.Ending) {
	if e.Commit && e.Cause != txn.TakenOver {
		c.committed.Add(1)
	} else {
		c.aborted[e.Cause].Add(1)
	}
}

func (c *counts) ended(now int64, e *txn.Ending) { c.markers.Record(max(now-e.Decided, 0) * 1e6) }

// Reading is how the transactions are that this node coordinates.
type Reading struct {
	IDs  int `json:"IDs"`  // transactional ids
	Open int `json:"Open"` // transactions that are not over
	// Oldest are those of them that began first.
	Oldest []txn.Open    `json:"Oldest"`
	Age    time.Duration `json:"Age"` // since the first of them began
	// Committed and Aborted count those that were decided since the node started, the latter by Cause;
	// by txn.TakenOver those that the coordinator before had decided, either way.
	Committed uint64             `json:"Committed"`
	Aborted   [txn.Causes]uint64 `json:"Aborted"`
	Markers   int64              `json:"Markers"` // that partitions are to get
	Told      latency.Counts     `json:"Told"`    // ns from the decision until all partitions knew
	Bytes     int64              `json:"Bytes"`   // that transactional ids take in memory, about
	Damaged   int64              `json:"Damaged"` // records that could not be read
}

// oldest is how many transactions are named that are not over.
const oldest = 100

// Read tells how the transactions of this node are; what does not answer before ctx ends is left
// out.
func (t *Transactions) Read(ctx context.Context) Reading {
	r := Reading{Committed: t.counts.committed.Load(), Told: t.counts.markers.Read(), Bytes: t.Bytes(), Damaged: t.CorruptRecords()}
	for i := range r.Aborted {
		r.Aborted[i] = t.counts.aborted[i].Load()
	}
	t.sender.mu.Lock()
	r.Markers = t.sender.unsent
	t.sender.mu.Unlock()
	answers := nodectx.NewCollector[txn.Surveyed]()
	answers.Expect(t.DoAll(func(_ int64, c *txn.Coordinator) { answers.Add(c.Survey(oldest)) }, func(*protocol.Error) { answers.Add() }))
	for _, s := range answers.Wait(ctx, t.here) {
		r.IDs += s.IDs
		r.Open += s.All
		r.Oldest = append(r.Oldest, s.Open...)
	}
	slices.SortFunc(r.Oldest, func(a, b txn.Open) int {
		return cmp.Or(cmp.Compare(a.Began, b.Began), cmp.Compare(a.TransactionalID, b.TransactionalID))
	})
	if r.Oldest = r.Oldest[:min(len(r.Oldest), oldest)]; len(r.Oldest) > 0 {
		r.Age = time.Duration(max(t.here.Now().UnixMilli()-r.Oldest[0].Began, 0)) * time.Millisecond
	}
	return r
}

// errAway is returned when a coordinator did not answer.
var errAway = errors.New("node: not all coordinators of transactions answered")

// Known returns those producers that have a transaction at a coordinator on this node which is not
// over.
func (t *Transactions) Known(ctx context.Context, producers []int64) ([]int64, error) {
	wanted := txn.Filter{States: txn.Unfinished, Producers: make(map[int64]bool)}
	for _, id := range producers {
		wanted.Producers[id] = true
	}
	var away atomic.Bool
	answers := nodectx.NewCollector[[]kmsg.ListTransactionsResponseTransactionState]()
	asked := t.DoAll(func(now int64, c *txn.Coordinator) { answers.Add(c.List(now, wanted)) }, func(*protocol.Error) { away.Store(true); answers.Add() })
	answers.Expect(asked)
	got := answers.Wait(ctx, t.here)
	if away.Load() || len(got) < asked {
		return nil, errAway
	}
	var known []int64
	for _, all := range got {
		for _, x := range all {
			known = append(known, x.ProducerID)
		}
	}
	return known, nil
}
