package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/txn"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Check stops the copiers, waits for all transactions to complete and fails the test on any
// violation. It returns the transaction counts.
func (p *Copiers) Check(timeout time.Duration) TxnCounts {
	p.t.Helper()
	all := p.Stop()
	polltest.Eventually(p.t, timeout, "wait for transactions to complete", p.checkNoOpenTransactions)
	offsets := make(map[string]int64)
	polltest.Eventually(p.t, timeout, "fetch group offsets for "+p.cfg.To, func(ctx context.Context) error {
		return p.fetchGroupOffsets(ctx, offsets)
	})
	final := ReadAll(p.t, p.c, p.cfg.To, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	violations := append(history.CheckTransactions(all, final, p.seen.History().Consumed, offsets),
		history.Anomalies(all, final, false)...)
	for i, v := range violations {
		if i == 20 {
			p.t.Errorf("and %d more", len(violations)-i)
			break
		}
		p.t.Error(v)
	}
	tally := p.countTransactions(all)
	p.t.Logf("transactions: %s; %d records in the final log, %d consumed during the run",
		tally, len(final), len(p.seen.History().Consumed))
	return tally
}

// checkNoOpenTransactions returns an error if a transaction is open or a last stable offset is
// below the end offset.
func (p *Copiers) checkNoOpenTransactions(ctx context.Context) error {
	open, err := p.c.Admin().ListTransactions(ctx, nil, txn.OpenStates)
	if err != nil {
		return err
	}
	for _, t := range open {
		return fmt.Errorf("the transaction of %s is %s", t.TxnID, t.State)
	}
	ends, err := p.c.Admin().ListEndOffsets(ctx, p.cfg.To)
	if err != nil {
		return err
	}
	stable, err := p.c.Admin().ListCommittedOffsets(ctx, p.cfg.To)
	if err = errors.Join(err, ends.Error(), stable.Error()); err != nil {
		return err
	}
	for n, end := range ends[p.cfg.To] {
		if at := stable[p.cfg.To][n].Offset; at != end.Offset {
			return fmt.Errorf("%s/%d: got last stable offset %d, want end offset %d", p.cfg.To, n, at, end.Offset)
		}
	}
	return nil
}

// fetchGroupOffsets stores each copier's committed offset in offsets.
func (p *Copiers) fetchGroupOffsets(ctx context.Context, offsets map[string]int64) error {
	for i := range p.cfg.Copiers {
		name := p.name(i)
		all, err := p.c.Admin().FetchOffsets(ctx, name)
		if err != nil {
			return err
		}
		at, _ := all.Lookup(p.cfg.From, 0)
		if at.Err != nil {
			return at.Err
		}
		offsets[name] = at.At
	}
	return nil
}
