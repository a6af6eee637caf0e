package load

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// ShareConfig configures a share group workload.
type ShareConfig struct {
	Group, Topic string
	Settings     map[string]string // additional group settings
}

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
		early       []history.ConsumedRecord // before their delivery time
	}
}

// StartShareGroup starts the member at the beginning of the topic.
func StartShareGroup(t testing.TB, c *cluster.Cluster, rec *history.Recorder, cfg ShareConfig) *ShareGroup {
	t.Helper()

	settings := map[string]string{"share.auto.offset.reset": "earliest"}
	maps.Copy(settings, cfg.Settings)

	admin := c.Client()
	defer admin.Close()
	polltest.Eventually(t, "configure share group "+cfg.Group, func(ctx context.Context) error {
		return configureGroup(ctx, admin, cfg.Group, settings)
	})
	c.WaitMetadata()

	g := &ShareGroup{t: t, rec: rec, group: cfg.Group, topic: cfg.Topic}
	g.mu.delivered = make(map[string]bool)
	g.client = c.Client(kgo.ShareGroup(cfg.Group), kgo.ConsumeTopics(cfg.Topic), kgo.Dialer(dialRetriable),
		kgo.ShareAckCallback(g.recordAckResults))

	ctx, cancel := context.WithCancel(context.Background())
	g.cancel = cancel
	t.Cleanup(cancel)
	g.done.Go(func() { g.runMember(ctx) })
	return g
}

func configureGroup(ctx context.Context, client *kgo.Client, group string, settings map[string]string) error {
	resource := kmsg.IncrementalAlterConfigsRequestResource{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group,
	}
	for name, value := range settings {
		resource.Configs = append(resource.Configs,
			kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}

	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = append(req.Resources, resource)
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

		if time.Now().Before(deliveryTime(r)) {
			g.mu.early = append(g.mu.early, s)
		}
	}
}

// Delay sets the time before which share groups with delayed delivery must not receive r.
func Delay(r *kgo.Record, until time.Time) {
	r.Headers = append(r.Headers,
		kgo.RecordHeader{Key: batch.DeliveryTimeHeader, Value: strconv.AppendInt(nil, until.UnixMilli(), 10)})
}

// deliveryTime returns the time that Delay has set, or the zero time.
func deliveryTime(r *kgo.Record) time.Time {
	for _, h := range r.Headers {
		if h.Key == batch.DeliveryTimeHeader {
			ms, _ := strconv.ParseInt(string(h.Value), 10, 64)
			return time.UnixMilli(ms)
		}
	}
	return time.Time{}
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
// and stops it. It fails the test if a record was delivered before its delivery time, or again
// after the broker had confirmed its acceptance.
func (g *ShareGroup) Check(timeout time.Duration) {
	g.t.Helper()

	var acked []history.ConsumedRecord
	for _, s := range g.rec.History().Sends {
		if s.Outcome == history.Acked && s.Partition.Topic == g.topic {
			acked = append(acked, history.ConsumedRecord{Partition: s.Partition, Offset: s.Offset, Value: s.Value})
		}
	}
	g.checkDelivered(acked, timeout)
}

// CheckExactly is like Check, but the member must receive the given records and no others. Their
// values must be distinct.
func (g *ShareGroup) CheckExactly(want []history.ConsumedRecord, timeout time.Duration) {
	g.t.Helper()

	g.checkDelivered(want, timeout)
	if got := len(g.mu.delivered); got != len(want) {
		g.t.Errorf("share group %s received %d distinct records, want %d", g.group, got, len(want))
	}
}

func (g *ShareGroup) checkDelivered(want []history.ConsumedRecord, timeout time.Duration) {
	g.t.Helper()

	polltest.Within(g.t, timeout, "share group "+g.group+" receives everything", func(context.Context) error {
		g.mu.Lock()
		defer g.mu.Unlock()
		for _, r := range want {
			if _, delivered := g.mu.delivered[r.Value]; !delivered {
				return fmt.Errorf("%q, acknowledged at %s offset %d, was not delivered", r.Value, r.Partition, r.Offset)
			}
		}
		return nil
	})

	g.cancel()
	g.done.Wait()
	g.client.Close()
	g.t.Logf("share group %s: %d records delivered", g.group, len(g.mu.delivered))

	if again := g.mu.redelivered; len(again) > 0 {
		g.t.Errorf("share group %s received %d records again after their confirmed acceptance, the first: %+v",
			g.group, len(again), again[0])
	}
	if early := g.mu.early; len(early) > 0 {
		g.t.Errorf("share group %s received %d records before their delivery time, the first: %+v",
			g.group, len(early), early[0])
	}
}
