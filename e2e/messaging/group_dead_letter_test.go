package messaging

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const deadLetterTopic = "dlq.jobs"

// rejectOrRelease rejects records whose value starts with r and releases the rest until they reach
// the delivery limit.
func rejectOrRelease(t *testing.T, c *troupetest.Cluster, records int) {
	t.Helper()
	member := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup))
	counts := make(map[string]int32)
	polltest.Until(t, "all records to be rejected or released twice", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if counts[string(r.Value)] = r.DeliveryCount(); r.Value[0] == 'r' {
				counts[string(r.Value)] = 2
				r.Ack(kgo.AckReject)
			} else {
				r.Ack(kgo.AckRelease)
			}
		})

		// An empty poll uses up ctx, so the flush needs its own deadline.
		if err := member.FlushAcks(polltest.Context(t)); err != nil {
			return false
		}
		done := 0
		for _, n := range counts {
			if n >= 2 {
				done++
			}
		}
		return done == records
	})
}

// readDeadLetters reads at least want dead-letter records, keyed by source partition and offset.
func readDeadLetters(t *testing.T, c *troupetest.Cluster, want int, forbidDuplicates bool) map[string]*kgo.Record {
	t.Helper()
	got := make(map[string]*kgo.Record)
	reader := c.Client(kgo.ConsumeTopics(deadLetterTopic))
	polltest.Until(t, fmt.Sprint(want, " dead-letter records"), func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		reader.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			source := headerValue(r, "__dlq.errors.partition") + "-" + headerValue(r, "__dlq.errors.offset")
			if got[source] != nil && forbidDuplicates {
				t.Errorf("duplicate dead-letter record for %s", source)
			}
			got[source] = r
		})
		return len(got) >= want
	})
	return got
}

func headerValue(r *kgo.Record, name string) string {
	for _, h := range r.Headers {
		if h.Key == name {
			return string(h.Value)
		}
	}
	return ""
}

// A record that is rejected or exceeds the delivery limit is copied to the dead-letter topic once.
func TestDeadLettersAreWritten(t *testing.T) {
	c := startShareCluster(t, "share.delivery.count.limit", "2", "errors.deadletterqueue.topic.name", deadLetterTopic,
		"errors.deadletterqueue.copy.record.enable", "true")
	producer := c.Client(kgo.DefaultProduceTopic(workTopic))
	const records = 40
	for i := range records {
		r := kgo.StringRecord(fmt.Sprint([]string{"reject", "give back"}[i%2], i))
		r.Key, r.Headers = []byte(fmt.Sprint(i)), []kgo.RecordHeader{
			{Key: "mine", Value: r.Value}, {Key: "__dlq.errors.topic", Value: []byte("elsewhere")},
		}
		if err := producer.ProduceSync(context.Background(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	rejectOrRelease(t, c, records)
	all := readDeadLetters(t, c, records, true)
	for _, source := range slices.Sorted(maps.Keys(all)) {
		r := all[source]
		reason := "Offset delivery count exceeded the threshold."
		if r.Value[0] == 'r' {
			reason = "Offset rejected by client."
		}
		if headerValue(r, "__dlq.errors.group") != workGroup || headerValue(r, "__dlq.errors.topic") != workTopic ||
			headerValue(r, "__dlq.errors.message") != reason || headerValue(r, "mine") != string(r.Value) ||
			len(r.Key) == 0 {
			t.Errorf("unexpected dead-letter record for %s: key %q, value %q, headers %v",
				source, r.Key, r.Value, r.Headers)
		}
	}
}

// After a node failure, the dead-letter topic contains every rejected record and no accepted
// record.
func TestDeadLettersSurviveFailover(t *testing.T) {
	c := startShareCluster(t, "errors.deadletterqueue.topic.name", deadLetterTopic)
	const records = 200
	all := make([]*kgo.Record, records)
	for i := range all {
		all[i] = kgo.StringRecord([]string{"reject", "accept"}[i%2])
	}
	if err := c.Client(kgo.DefaultProduceTopic(workTopic)).ProduceSync(context.Background(),
		all...).FirstErr(); err != nil {
		t.Fatal(err)
	}
	rejected := make(map[string]bool)
	for _, r := range all {
		if string(r.Value) == "reject" {
			rejected[fmt.Sprintf("%d-%d", r.Partition, r.Offset)] = true
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	var seen atomic.Int64
	go func() {
		defer close(done)
		member := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup))
		for ctx.Err() == nil {
			member.PollRecords(ctx, 10).EachRecord(func(r *kgo.Record) {
				verdict := kgo.AckAccept
				if string(r.Value) == "reject" {
					verdict = kgo.AckReject
				}
				r.Ack(verdict)
				seen.Add(1)
			})
			_ = member.FlushAcks(ctx) // Records with failed acknowledgements are redelivered.
		}
	}()
	polltest.Until(t, "a quarter of the records to be acknowledged", func() bool { return seen.Load() >= records/4 })
	c.Kill(1)
	got := readDeadLetters(t, c, len(rejected), false)
	cancel()
	<-done
	for source := range got {
		if !rejected[source] {
			t.Errorf("got a dead-letter record for accepted record %s", source)
		}
	}
}

// While the dead-letter topic is unusable, a rejected record stays in the queue, also through a
// restart of every node. The group continues, and the cluster reports the problem but is healthy.
// The dead letter is finally written without a member.
func TestDeadLettersWaitForUsableTopic(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	c := startShareCluster(t, "errors.deadletterqueue.topic.name", deadLetterTopic,
		"errors.deadletterqueue.copy.record.enable", "true")
	c.CreateTopic(deadLetterTopic, 1) // It lacks the topic setting, which automatic creation would add.

	producer := c.Client(kgo.DefaultProduceTopic(workTopic), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	member := c.Client(kgo.ConsumeTopics(workTopic), kgo.ShareGroup(workGroup), kgo.FetchMaxWait(100*time.Millisecond))
	process := func(value string, verdict kgo.AckStatus) {
		t.Helper()
		if err := producer.ProduceSync(polltest.Context(t), kgo.StringRecord(value)).FirstErr(); err != nil {
			t.Fatal(err)
		}
		polltest.Until(t, "the member receives "+value, func() (received bool) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			member.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
				received = received || string(r.Value) == value
				r.Ack(verdict)
			})
			return member.FlushAcks(polltest.Context(t)) == nil && received
		})
	}

	process("rejected", kgo.AckReject)
	polltest.Eventually(t, "a healthy cluster reports the failure", func(ctx context.Context) error {
		health := hooks.Node(c.Broker(1)).Health(ctx)
		reported := slices.ContainsFunc(health.Problems, func(p clusterhealth.Problem) bool {
			return p.Kind == "dead-letters-failing" && strings.Contains(p.Reason, workGroup) &&
				strings.Contains(p.Reason, "errors.deadletterqueue.group.enable=true")
		})
		if !reported || !health.Healthy {
			return fmt.Errorf("got problems %+v", health.Problems)
		}
		return nil
	})

	process("accepted", kgo.AckAccept)
	member.Close()
	for id := 1; id <= 3; id++ {
		c.Stop(id)
		c.Restart(id)
	}

	enable := []kadm.AlterConfig{{Name: "errors.deadletterqueue.group.enable", Value: new("true")}}
	altered, err := c.Admin().AlterTopicConfigs(polltest.Context(t), enable, deadLetterTopic)
	if err != nil || altered[0].Err != nil {
		t.Fatal(altered, err)
	}
	if got := readDeadLetters(t, c, 1, false); len(got) != 1 || string(got["0-0"].Value) != "rejected" {
		t.Errorf("got dead letters %v, want only the rejected record", got)
	}
}
