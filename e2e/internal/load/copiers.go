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
)

// CopyConfig says how to copy a topic in transactions.
type CopyConfig struct {
	From, To   string // topics; the first has one partition and nothing of transactions in it
	Partitions int32  // of the second; records go to them in turn
	Programs   int
	// Options are more options of a program's clients, by its number.
	Options func(program int) []kgo.Opt
}

// Copiers are programs that consume, transform and produce in transactions, until Stop. Each has a
// transactional id and a group of its own, so that each copies all there is. Some of their
// transactions they abort, and some of their lives end in the middle of one.
type Copiers struct {
	t      testing.TB
	c      *cluster.Cluster
	cfg    CopyConfig
	ctx    context.Context
	cancel context.CancelFunc
	done   sync.WaitGroup
	seen   *history.Recorder  // what a committed reader was given on the way
	spoken map[string]*speech // by program
	mu     struct {
		sync.Mutex
		all       []history.Transaction
		committed map[string]int
		last      map[string]error
	}
}

// StartCopiers starts the programs.
func StartCopiers(t testing.TB, c *cluster.Cluster, cfg CopyConfig) *Copiers {
	t.Helper()
	p := &Copiers{t: t, c: c, cfg: cfg, seen: history.NewRecorder(), spoken: make(map[string]*speech)}
	p.mu.committed, p.mu.last = make(map[string]int), make(map[string]error)
	p.ctx, p.cancel = context.WithCancel(context.Background())
	t.Cleanup(p.cancel)
	reader := c.Client(kgo.ConsumeTopics(cfg.To), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	p.done.Go(func() { consume(p.ctx, reader, p.seen); reader.Close() })
	for i := range cfg.Programs {
		one := &copier{Copiers: p, name: p.name(i)}
		if cfg.Options != nil {
			one.options = cfg.Options(i)
		}
		p.spoken[one.name] = new(speech)
		one.options = append(one.options, kgo.WithHooks(p.spoken[one.name]))
		p.done.Go(one.run)
	}
	return p
}

func (p *Copiers) name(i int) string { return fmt.Sprintf("%s.%d", p.cfg.To, i) }

// endWithin is how long the end of a transaction may take, whatever is broken.
const endWithin = 2 * time.Minute

// late is when a request may have been sent twice: by version 1 of transactions nothing tells the
// first one, should it come later yet, from one of the next transaction.
const late = time.Second

// copier is one program.
type copier struct {
	*Copiers
	name    string
	options []kgo.Opt
	count   int // of its transactions, its former lives' included
}

func (p *copier) run() {
	for p.ctx.Err() == nil {
		if err := p.live(); err != nil {
			p.note(err)
			<-time.After(100 * time.Millisecond)
		}
	}
}

// live is one life of the program. An error ended it.
func (p *copier) live() error {
	s, err := p.c.Session(append([]kgo.Opt{
		kgo.TransactionalID(p.name), kgo.TransactionTimeout(10 * time.Second),
		kgo.ConsumerGroup(p.name), kgo.ConsumeTopics(p.cfg.From), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.SessionTimeout(6 * time.Second), kgo.HeartbeatInterval(time.Second),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.ProduceRequestTimeout(5 * time.Second),
	}, p.options...)...)
	if err != nil {
		return err
	}
	defer s.Close()
	// this ends what the life before left open
	if _, _, err := s.Client().ProducerID(p.ctx); err != nil {
		return err
	}
	for p.ctx.Err() == nil {
		if alive, err := p.transaction(s); err != nil || !alive {
			return err
		}
	}
	return nil
}

// transaction copies some records; not alive, this life of the program is over.
func (p *copier) transaction(s *kgo.GroupTransactSession) (alive bool, _ error) {
	p.count++
	records := s.PollRecords(p.ctx, 1+p.count%20).Records()
	if len(records) == 0 {
		return true, nil
	}
	if err := s.Begin(); err != nil {
		return false, err
	}
	began := time.Now()
	work := history.Transaction{
		Producer: p.name, Records: make(map[history.Partition][]string),
		From: records[0].Offset, To: records[len(records)-1].Offset + 1, Outcome: history.TxnAborted,
	}
	copies := make([]*kgo.Record, len(records))
	for i, r := range records {
		to := history.Partition{Topic: p.cfg.To, Index: int32(r.Offset) % p.cfg.Partitions}
		value := fmt.Sprintf("%s-%d of %s", p.name, p.count, see(r).Value)
		work.Records[to] = append(work.Records[to], value)
		copies[i] = &kgo.Record{Topic: to.Topic, Partition: to.Index, Value: []byte(value)}
	}
	number := p.begins(work)
	promise := kgo.AbortingFirstErrPromise(s.Client())
	for _, r := range copies {
		s.Produce(context.Background(), r, promise.Promise())
	}
	if p.count%31 == 30 {
		return false, nil // it dies with records under way
	}
	commit := promise.Err() == nil && p.count%7 != 6
	if commit {
		p.ends(number, history.TxnUnknown)
	}
	ctx, cancel := context.WithTimeout(context.Background(), endWithin)
	defer cancel()
	committed, err := s.End(ctx, kgo.TransactionEndTry(commit))
	switch {
	case err != nil:
		return false, err
	case committed:
		p.ends(number, history.TxnCommitted)
	default:
		p.ends(number, history.TxnAborted)
	}
	return time.Since(began) < late, nil
}

func (p *Copiers) begins(t history.Transaction) (number int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.all = append(p.mu.all, t)
	return len(p.mu.all) - 1
}

func (p *Copiers) ends(number int, how history.TxnOutcome) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t := &p.mu.all[number]
	if t.Outcome = how; how == history.TxnCommitted {
		p.mu.committed[t.Producer]++
	}
}

func (p *copier) note(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.last[p.name] = err
}

// Wait waits until each program has committed n transactions more than now.
func (p *Copiers) Wait(n int, limit time.Duration) {
	p.t.Helper()
	for i := range p.cfg.Programs {
		name := p.name(i)
		count := func() (int, error) {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.mu.committed[name], p.mu.last[name]
		}
		have, _ := count()
		cluster.Eventually(p.t, limit, fmt.Sprintf("%d more transactions of %s", n, name), func(context.Context) error {
			if got, last := count(); got < have+n {
				return fmt.Errorf("%d of %d; what ended a life of it last: %v", got-have, n, last)
			}
			return nil
		})
	}
}

// Stop ends the programs, and returns what they did.
func (p *Copiers) Stop() []history.Transaction {
	p.cancel()
	p.done.Wait()
	return slices.Clone(p.mu.all)
}
