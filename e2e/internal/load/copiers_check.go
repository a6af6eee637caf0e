package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/coordination/txn"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Check stops the copiers, waits for all transactions to complete and fails the test on any
// violation. It returns the transaction counts.
func (c *Copiers) Check(timeout time.Duration) TxnCounts {
	c.t.Helper()

	all := c.Stop()
	polltest.Within(c.t, timeout, "wait for transactions to complete", c.checkNoOpenTransactions)

	offsets := make(map[string]int64)
	polltest.Within(c.t, timeout, "fetch group offsets for "+c.cfg.To, func(ctx context.Context) error {
		return c.fetchGroupOffsets(ctx, offsets)
	})

	final := ReadAll(c.t, c.c, c.cfg.To, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	violations := append(history.CheckTransactions(all, final, c.seen.History().Consumed, offsets),
		history.Anomalies(all, final, false)...)
	for i, v := range violations {
		if i == 20 {
			c.t.Errorf("and %d more", len(violations)-i)
			break
		}
		c.t.Error(v)
	}

	tally := c.countTransactions(all)
	c.t.Logf("transactions: %s; %d records in the final log, %d consumed during the run",
		tally, len(final), len(c.seen.History().Consumed))
	return tally
}

// checkNoOpenTransactions returns an error if a transaction is open or a last stable offset is
// below the end offset.
func (c *Copiers) checkNoOpenTransactions(ctx context.Context) error {
	open, err := c.c.Admin().ListTransactions(ctx, nil, txn.OpenStates)
	if err != nil {
		return err
	}
	for _, t := range open {
		return fmt.Errorf("the transaction of %s is %s", t.TxnID, t.State)
	}

	ends, err := c.c.Admin().ListEndOffsets(ctx, c.cfg.To)
	if err != nil {
		return err
	}
	stable, err := c.c.Admin().ListCommittedOffsets(ctx, c.cfg.To)
	err = errors.Join(err, ends.Error(), stable.Error())
	if err != nil {
		return err
	}

	for n, end := range ends[c.cfg.To] {
		if at := stable[c.cfg.To][n].Offset; at != end.Offset {
			return fmt.Errorf("%s/%d: got last stable offset %d, want end offset %d", c.cfg.To, n, at, end.Offset)
		}
	}
	return nil
}

// fetchGroupOffsets stores each copier's committed offset in offsets.
func (c *Copiers) fetchGroupOffsets(ctx context.Context, offsets map[string]int64) error {
	for i := range c.cfg.Copiers {
		name := c.Name(i)
		all, err := c.c.Admin().FetchOffsets(ctx, name)
		if err != nil {
			return err
		}
		at, _ := all.Lookup(c.cfg.From, 0)
		if at.Err != nil {
			return at.Err
		}
		offsets[name] = at.At
	}
	return nil
}
