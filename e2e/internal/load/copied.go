package load

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/txn"
)

// Check stops the programs, waits until no transaction is open, and fails the test with every
// promise about transactions that was broken. It returns how many there were.
func (p *Copiers) Check(limit time.Duration) Tally {
	p.t.Helper()
	all := p.Stop()
	cluster.Eventually(p.t, limit, "all transactions are over", p.over)
	offsets := make(map[string]int64)
	cluster.Eventually(p.t, limit, "the offsets of "+p.cfg.To, func(ctx context.Context) error { return p.offsets(ctx, offsets) })
	final := ReadAll(p.t, p.c, p.cfg.To, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	broken := append(history.CheckTransactions(all, final, p.seen.History().Consumed, offsets), history.Anomalies(all, final, false)...)
	for i, v := range broken {
		if i == 20 {
			p.t.Errorf("and %d more", len(broken)-i)
			break
		}
		p.t.Error(v)
	}
	tally := p.tally(all)
	p.t.Logf("transactions of %s; %d records are there, %d were seen on the way", tally, len(final), len(p.seen.History().Consumed))
	return tally
}

// over tells which transaction is not over, and whether one holds back those who read what is
// committed.
func (p *Copiers) over(ctx context.Context) error {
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
			return fmt.Errorf("the last stable offset of %s/%d is %d, and its end %d", p.cfg.To, n, at, end.Offset)
		}
	}
	return nil
}

// offsets asks how far the group of each program is.
func (p *Copiers) offsets(ctx context.Context, offsets map[string]int64) error {
	for i := range p.cfg.Programs {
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
