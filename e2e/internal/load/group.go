package load

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// GroupConfig configures a consumer group workload.
type GroupConfig struct {
	Group, Topic string
	Members      int
	Options      []kgo.Opt // additional client options
}

// Group runs consumers that commit their offsets until Stop. A separate admin client records the
// committed offsets for the monotonicity check.
type Group struct {
	t       testing.TB
	c       *cluster.Cluster
	rec     *history.Recorder
	cfg     GroupConfig
	ctx     context.Context
	cancel  context.CancelFunc
	done    sync.WaitGroup
	Clients []*kgo.Client
	mu      struct {
		sync.Mutex
		seen    map[string]bool
		n       int
		commits int
		last    error
		errs    []error // poll errors that the client did not retry
	}
}

// StartGroup starts the members.
func StartGroup(t testing.TB, c *cluster.Cluster, rec *history.Recorder, cfg GroupConfig) *Group {
	t.Helper()

	g := &Group{t: t, c: c, rec: rec, cfg: cfg}
	g.mu.seen = map[string]bool{}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	t.Cleanup(g.cancel)

	for range cfg.Members {
		g.Join()
	}

	admin := kadm.NewClient(c.Client())
	g.done.Go(func() {
		g.pollCommittedOffsets(admin)
		admin.Close()
	})
	return g
}

// Join adds a member.
func (g *Group) Join(options ...kgo.Opt) *kgo.Client {
	g.t.Helper()

	o := []kgo.Opt{
		kgo.ConsumeTopics(g.cfg.Topic),
		kgo.ConsumerGroup(g.cfg.Group),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.Balancers(kgo.CooperativeStickyBalancer()),
		kgo.DisableAutoCommit(),
		kgo.BlockRebalanceOnPoll(), // commit only partitions that are still assigned
		kgo.SessionTimeout(6 * time.Second),
		kgo.HeartbeatInterval(time.Second),
		kgo.Dialer(dialRetriable),
	}

	cl := g.c.Client(append(append(o, g.cfg.Options...), options...)...)
	g.Clients = append(g.Clients, cl)
	g.done.Go(func() { g.runMember(cl) })
	return cl
}

func (g *Group) runMember(cl *kgo.Client) {
	for g.ctx.Err() == nil {
		fetches := cl.PollRecords(g.ctx, 500)
		if fetches.IsClientClosed() {
			return
		}

		g.recordFetchErrors(fetches)
		records := fetches.Records()
		g.recordConsumed(records)
		if len(records) > 0 {
			g.commit(cl, records)
		}
		cl.AllowRebalance()
	}
}

func (g *Group) recordFetchErrors(fetches kgo.Fetches) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, e := range fetches.Errors() {
		if g.ctx.Err() == nil {
			g.mu.errs = append(g.mu.errs, fmt.Errorf("%s/%d: %w", e.Topic, e.Partition, e.Err))
		}
	}
}

// Errs returns the members' poll errors. Commit errors are not included.
func (g *Group) Errs() []error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.mu.errs
}

func (g *Group) recordConsumed(records []*kgo.Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range records {
		s := toConsumedRecord(r)
		g.rec.RecordConsumed(s.Partition, s.Offset, s.Value)
		g.mu.seen[s.Value] = true
		g.mu.n++
	}
}

// commit commits the records' offsets and records them if acknowledged. After a failure, such as a
// rebalance or coordinator crash, the partition's next owner commits again.
func (g *Group) commit(cl *kgo.Client, records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(g.ctx, g.c.Timeout(5*time.Second))
	defer cancel()

	ends := map[int32]int64{}
	for _, r := range records {
		ends[r.Partition] = r.Offset + 1
	}

	invoked := time.Now()
	err := cl.CommitRecords(ctx, records...)

	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.last = err
	if err != nil {
		return
	}

	g.mu.commits++
	for p, end := range ends {
		g.rec.RecordCommit(g.key(p), end, invoked)
	}
}

func (g *Group) key(partition int32) history.GroupPartition {
	return history.GroupPartition{
		Group:     g.cfg.Group,
		Partition: history.Partition{Topic: g.cfg.Topic, Index: partition},
	}
}

func (g *Group) pollCommittedOffsets(admin *kadm.Client) {
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		select {
		case <-g.ctx.Done():
			return
		case <-tick.C:
		}

		invoked := time.Now()
		ctx, cancel := context.WithTimeout(g.ctx, 3*time.Second)
		offsets, err := admin.FetchOffsets(ctx, g.cfg.Group)
		cancel()
		if err != nil {
			continue
		}

		offsets.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil && o.Topic == g.cfg.Topic {
				g.rec.RecordOffsetFetch(g.key(o.Partition), o.At, invoked)
			}
		})
	}
}

// Wait blocks until the members have consumed n more records.
func (g *Group) Wait(n int, timeout time.Duration) {
	g.t.Helper()
	g.waitForCount(timeout, "records read", func() int { return g.mu.n }, n)
}

// WaitCommits waits until n more commits were acknowledged.
func (g *Group) WaitCommits(n int, timeout time.Duration) {
	g.t.Helper()
	g.waitForCount(timeout, "commits acknowledged", func() int { return g.mu.commits }, n)
}

func (g *Group) waitForCount(timeout time.Duration, description string, count func() int, more int) {
	g.t.Helper()

	g.mu.Lock()
	want := count() + more
	g.mu.Unlock()

	polltest.Within(g.t, timeout, fmt.Sprintf("group %s: %d more %s", g.cfg.Group, more, description),
		func(context.Context) error {
			g.mu.Lock()
			defer g.mu.Unlock()
			if got := count(); got < want {
				return fmt.Errorf("got %d, want %d; last commit error: %v", got, want, g.mu.last)
			}
			return nil
		})
}

// WaitAll waits until the group has read every acknowledged record and committed the end of every
// partition.
func (g *Group) WaitAll(rec *history.Recorder, timeout time.Duration) {
	g.t.Helper()

	h := rec.History()
	polltest.Within(g.t, timeout, "group "+g.cfg.Group+" reads everything", func(context.Context) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, s := range h.Sends {
			if s.Outcome == history.Acked && s.Partition.Topic == g.cfg.Topic && !g.mu.seen[s.Value] {
				return fmt.Errorf("%q, acknowledged at %s offset %d, was not read; the last commit's error: %v",
					s.Value, s.Partition, s.Offset, g.mu.last)
			}
		}
		return nil
	})

	polltest.Within(g.t, timeout, "group "+g.cfg.Group+" commits everything", g.checkAllCommitted)
}

func (g *Group) checkAllCommitted(ctx context.Context) error {
	ends, err := g.c.Admin().ListEndOffsets(ctx, g.cfg.Topic)
	if err != nil {
		return err
	}
	offsets, err := g.c.Admin().FetchOffsets(ctx, g.cfg.Group)
	if err != nil {
		return err
	}

	for p, end := range ends[g.cfg.Topic] {
		o, _ := offsets.Lookup(g.cfg.Topic, p)
		// An empty partition has no records to consume, so it never gets a committed offset.
		differs := end.Offset > 0 && o.At != end.Offset
		if o.Err != nil || end.Err != nil || differs {
			return fmt.Errorf("partition %d: committed %d of %d (%v, %v)", p, o.At, end.Offset, o.Err, end.Err)
		}
	}
	return nil
}

// Stop stops the members and leaves the group.
func (g *Group) Stop() {
	g.cancel()
	g.done.Wait()
	for _, cl := range g.Clients {
		cl.CloseAllowingRebalance()
	}
}
