package load

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// ShareGroup runs a share group whose only member accepts every record, until Check.
type ShareGroup struct {
	t            testing.TB
	rec          *history.Recorder
	group, topic string
	client       *kgo.Client
	cancel       context.CancelFunc
	done         sync.WaitGroup
	ackFailed    atomic.Bool // an acknowledgement has failed since the last poll
	mu           struct {
		sync.Mutex
		// delivered contains each delivered value. It is true if the broker has confirmed the
		// acknowledgement.
		delivered   map[string]bool
		confirmed   int
		redelivered []history.ConsumedRecord // after a confirmed acknowledgement
	}
}

// StartShareGroup starts the member at the beginning of the topic.
func StartShareGroup(t testing.TB, c *cluster.Cluster, rec *history.Recorder, group, topic string) *ShareGroup {
	t.Helper()

	admin := c.Client()
	defer admin.Close()
	polltest.Eventually(t, "configure share group "+group, func(ctx context.Context) error {
		return resetToEarliest(ctx, admin, group)
	})
	c.WaitMetadata()

	g := &ShareGroup{t: t, rec: rec, group: group, topic: topic}
	g.mu.delivered = make(map[string]bool)
	g.client = c.Client(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.Dialer(dialRetriable),
		kgo.ShareAckCallback(g.recordAckResults))

	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	t.Cleanup(cancel)
	g.done.Go(func() { g.runMember(ctx) })
	return g
}

func resetToEarliest(ctx context.Context, client *kgo.Client, group string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: kmsg.StringPtr("earliest")},
		},
	}}

	resp, err := req.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func (g *ShareGroup) recordAckResults(_ *kgo.Client, results kgo.ShareAckResults) {
	for _, result := range results {
		if result.Err != nil {
			g.ackFailed.Store(true)
		}
	}
}

// runMember ignores fetch errors, because the client retries. A permanent error fails Wait.
func (g *ShareGroup) runMember(ctx context.Context) {
	for ctx.Err() == nil {
		fetches := g.client.PollFetches(ctx)
		if fetches.IsClientClosed() {
			return
		}

		records := fetches.Records()
		g.recordDelivered(records)
		for _, r := range records {
			r.Ack(kgo.AckAccept)
		}

		err := g.client.FlushAcks(ctx)
		failed := g.ackFailed.Swap(false)
		if err == nil && !failed {
			g.recordConfirmed(records)
		}
	}
}

func (g *ShareGroup) recordDelivered(records []*kgo.Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range records {
		s := toConsumedRecord(r)
		g.rec.RecordConsumed(s.Partition, s.Offset, s.Value)
		if g.mu.delivered[s.Value] {
			g.mu.redelivered = append(g.mu.redelivered, s)
		} else {
			g.mu.delivered[s.Value] = false
		}
	}
}

func (g *ShareGroup) recordConfirmed(records []*kgo.Record) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, r := range records {
		g.mu.delivered[toConsumedRecord(r).Value] = true
		g.mu.confirmed++
	}
}

// Wait blocks until the broker has confirmed n more acknowledgements.
func (g *ShareGroup) Wait(n int, timeout time.Duration) {
	g.t.Helper()

	confirmed := func() int {
		g.mu.Lock()
		defer g.mu.Unlock()
		return g.mu.confirmed
	}

	want := confirmed() + n
	polltest.Within(g.t, timeout, "share group "+g.group+" accepts records", func(context.Context) error {
		if got := confirmed(); got < want {
			return fmt.Errorf("got %d confirmed acknowledgements, want %d", got, want)
		}
		return nil
	})
}

// Check waits until the member has received every record that was acknowledged before the call,
// and stops it. It fails the test if a record was delivered again after the broker had confirmed
// its acceptance.
func (g *ShareGroup) Check(timeout time.Duration) {
	g.t.Helper()

	sends := g.rec.History().Sends
	polltest.Within(g.t, timeout, "share group "+g.group+" receives everything", func(context.Context) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, s := range sends {
			_, delivered := g.mu.delivered[s.Value]
			if s.Outcome == history.Acked && s.Partition.Topic == g.topic && !delivered {
				return fmt.Errorf("%q, acknowledged at %s offset %d, was not delivered", s.Value, s.Partition, s.Offset)
			}
		}
		return nil
	})

	g.cancel()
	g.done.Wait()
	g.client.Close()

	if again := g.mu.redelivered; len(again) > 0 {
		g.t.Errorf("share group %s received %d records again after their confirmed acceptance, the first: %+v",
			g.group, len(again), again[0])
	}
}
