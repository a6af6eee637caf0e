package load

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// CopyConfig configures transactional copying between two topics.
type CopyConfig struct {
	From, To   string // the source must have one partition and no transactional records
	Partitions int32  // destination partitions, written round-robin
	Copiers    int
	// Options returns additional client options for a copier.
	Options func(index int) []kgo.Opt
}

// Copiers runs consume-transform-produce loops until Stop. Each copier has its own transactional ID
// and group, so it copies the entire topic. Copiers periodically abort a transaction or restart in
// the middle of it.
type Copiers struct {
	t                testing.TB
	c                *cluster.Cluster
	cfg              CopyConfig
	ctx              context.Context
	cancel           context.CancelFunc
	done             sync.WaitGroup
	seen             *history.Recorder              // records consumed with read_committed during the run
	versionDetectors map[string]*txnVersionDetector // by copier name
	mu               struct {
		sync.Mutex
		all       []history.Transaction
		committed map[string]int
		last      map[string]error
	}
}

// StartCopiers starts the copiers and a read_committed consumer of the destination.
func StartCopiers(t testing.TB, c *cluster.Cluster, cfg CopyConfig) *Copiers {
	t.Helper()

	p := &Copiers{
		t:                t,
		c:                c,
		cfg:              cfg,
		seen:             history.NewRecorder(),
		versionDetectors: make(map[string]*txnVersionDetector),
	}
	p.mu.committed = make(map[string]int)
	p.mu.last = make(map[string]error)

	p.ctx, p.cancel = context.WithCancel(context.Background())
	t.Cleanup(p.cancel)

	reader := c.Client(kgo.ConsumeTopics(cfg.To), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	p.done.Go(func() {
		consume(p.ctx, reader, p.seen)
		reader.Close()
	})

	for i := range cfg.Copiers {
		worker := &copier{Copiers: p, name: p.Name(i)}
		if cfg.Options != nil {
			worker.options = cfg.Options(i)
		}
		p.versionDetectors[worker.name] = new(txnVersionDetector)
		worker.options = append(worker.options, kgo.WithHooks(p.versionDetectors[worker.name]))
		p.done.Go(worker.run)
	}
	return p
}

// Name returns the transactional ID and group of a copier.
func (c *Copiers) Name(i int) string { return fmt.Sprintf("%s.%d", c.cfg.To, i) }

// endTxnTimeout limits a commit or abort, including during faults.
const endTxnTimeout = 2 * time.Minute

// possibleRetryThreshold is the transaction duration after which a request may have been retried.
// The session is then restarted, because transaction version 1 cannot distinguish a delayed
// original from a request of the next transaction.
const possibleRetryThreshold = time.Second

// copier is a single consume-transform-produce loop.
type copier struct {
	*Copiers
	name    string
	options []kgo.Opt
	count   int // transactions across all sessions
}

func (c *copier) run() {
	for c.ctx.Err() == nil {
		if err := c.runSession(); err != nil {
			c.recordError(err)
			time.Sleep(100 * time.Millisecond) //nolint:forbidigo // retry backoff
		}
	}
}

// runSession runs transactions on a new client until it fails, must restart or is stopped.
func (c *copier) runSession() error {
	s, err := c.c.Session(append([]kgo.Opt{
		kgo.TransactionalID(c.name),
		kgo.TransactionTimeout(10 * time.Second),
		kgo.ConsumerGroup(c.name),
		kgo.ConsumeTopics(c.cfg.From),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(time.Second),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerLinger(0),
		kgo.ProduceRequestTimeout(5 * time.Second),
	}, c.options...)...)
	if err != nil {
		return err
	}
	defer s.Close()

	// InitProducerId aborts any transaction left open by the previous session.
	if _, _, err := s.Client().ProducerID(c.ctx); err != nil {
		return err
	}

	for c.ctx.Err() == nil {
		if alive, err := c.runTransaction(s); err != nil || !alive {
			return err
		}
	}
	return nil
}

// runTransaction copies a batch of records. It returns false if the session must restart.
func (c *copier) runTransaction(s *kgo.GroupTransactSession) (alive bool, err error) {
	c.count++
	records := s.PollRecords(c.ctx, 1+c.count%20).Records()
	if len(records) == 0 {
		return true, nil
	}

	if err := s.Begin(); err != nil {
		return false, err
	}
	began := time.Now()

	// The transaction counts as aborted until its commit is requested, because it cannot commit
	// without that request.
	work := history.Transaction{
		Producer: c.name,
		Records:  make(map[history.Partition][]string),
		From:     records[0].Offset,
		To:       records[len(records)-1].Offset + 1,
		Outcome:  history.TxnAborted,
	}

	copies := make([]*kgo.Record, len(records))
	for i, r := range records {
		to := history.Partition{Topic: c.cfg.To, Index: int32(r.Offset) % c.cfg.Partitions}
		value := fmt.Sprintf("%s-%d of %s", c.name, c.count, toConsumedRecord(r).Value)
		work.Records[to] = append(work.Records[to], value)
		copies[i] = &kgo.Record{Topic: to.Topic, Partition: to.Index, Value: []byte(value)}
	}

	number := c.recordBegin(work)
	promise := kgo.AbortingFirstErrPromise(s.Client())
	for _, r := range copies {
		s.Produce(context.Background(), r, promise.Promise())
	}

	if c.count%31 == 30 {
		return false, nil // simulate a crash with records in flight
	}

	// Record the unknown outcome before the request, which can take effect even if it returns an
	// error.
	plannedAbort := c.count%7 == 6
	commit := promise.Err() == nil && !plannedAbort
	if commit {
		c.recordOutcome(number, history.TxnUnknown)
	}

	ctx, cancel := context.WithTimeout(context.Background(), endTxnTimeout)
	defer cancel()
	committed, err := s.End(ctx, kgo.TransactionEndTry(commit))
	switch {
	case err != nil:
		return false, err
	case committed:
		c.recordOutcome(number, history.TxnCommitted)
	default:
		c.recordOutcome(number, history.TxnAborted)
	}

	return time.Since(began) < possibleRetryThreshold, nil
}

func (c *Copiers) recordBegin(t history.Transaction) (number int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.all = append(c.mu.all, t)
	return len(c.mu.all) - 1
}

func (c *Copiers) recordOutcome(number int, outcome history.TxnOutcome) {
	c.mu.Lock()
	defer c.mu.Unlock()

	t := &c.mu.all[number]
	t.Outcome = outcome
	switch outcome {
	case history.TxnUnknown:
		t.CommitInvoked = time.Now()
	case history.TxnCommitted:
		t.CommitReturned = time.Now()
		c.mu.committed[t.Producer]++
	}
}

func (c *copier) recordError(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.last[c.name] = err
}

// Wait blocks until each copier has committed n more transactions.
func (c *Copiers) Wait(n int, timeout time.Duration) {
	c.t.Helper()
	for i := range c.cfg.Copiers {
		name := c.Name(i)
		count := func() (int, error) {
			c.mu.Lock()
			defer c.mu.Unlock()
			return c.mu.committed[name], c.mu.last[name]
		}

		have, _ := count()
		polltest.Within(c.t, timeout, fmt.Sprintf("%d more transactions of %s", n, name),
			func(context.Context) error {
				if got, last := count(); got < have+n {
					return fmt.Errorf("got %d commits, want %d; last session error: %v", got-have, n, last)
				}
				return nil
			})
	}
}

// Stop stops the copiers and returns their transactions.
func (c *Copiers) Stop() []history.Transaction {
	c.cancel()
	c.done.Wait()
	return slices.Clone(c.mu.all)
}
