//go:build kafka

package groups

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/javatools"
)

// second is a topic beside the one that the others have in common. Members of one group read
// different ones, so that nobody can assign them in another way.
const second = "extra"

// records are in each partition, an hour apart; the first of partition 2 are deleted.
const records, deleted = 10, 4

// side is a server with groups of every kind, about which Kafka's tools are asked.
type side struct {
	javatools.Operator
	client func(...kgo.Opt) *kgo.Client
	admin  *kadm.Client
}

// fill makes the topics with their records. Those are old, and are to stay.
func (s *side) fill(t *testing.T) {
	t.Helper()
	s.admin = kadm.NewClient(s.client())
	forever := "-1"
	producer := s.client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for name, n := range map[string]int32{topic: partitions, second: 1} {
		made, err := s.admin.CreateTopic(t.Context(), n, 1, map[string]*string{"retention.ms": &forever}, name)
		if err := errors.Join(err, made.Err); err != nil {
			t.Fatal(err)
		}
		for p := range n {
			for i := range records {
				r := &kgo.Record{Topic: name, Partition: p, Timestamp: time.Date(2026, 1, 1, i, 0, 0, 0, time.UTC)}
				if err := producer.ProduceSync(t.Context(), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	var to kadm.Offsets
	to.AddOffset(topic, 2, deleted, -1)
	all, err := s.admin.DeleteRecords(t.Context(), to)
	if err := errors.Join(err, all.Error()); err != nil {
		t.Fatal(err)
	}
}

// commits has a group that needs no members keep offsets.
func (s *side) commits(t *testing.T, group string) {
	t.Helper()
	var all kadm.Offsets
	all.AddOffset(topic, 0, 3, -1)
	all.AddOffset(topic, 1, records, -1)
	all.AddOffset(topic, 2, 5, -1)
	all.AddOffset(second, 0, 0, -1)
	if err := s.admin.CommitAllOffsets(t.Context(), group, all); err != nil {
		t.Fatal(group, err)
	}
}

// reads has a member read all of one topic, and commit that.
func (s *side) reads(t *testing.T, group, from string, more ...kgo.Opt) *kgo.Client {
	t.Helper()
	c := s.client(append([]kgo.Opt{
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(from), kgo.ClientID("reads-" + from), kgo.DisableAutoCommit(),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.Balancers(kgo.RangeBalancer()),
	}, more...)...)
	polls(t, c, group, from)
	if err := c.CommitUncommittedOffsets(t.Context()); err != nil {
		t.Fatal(group, err)
	}
	return c
}

// shares has a member of a share group accept all of one topic.
func (s *side) shares(t *testing.T, group, from string) *kgo.Client {
	t.Helper()
	r, of, set := kmsg.NewPtrIncrementalAlterConfigsRequest(), kmsg.NewIncrementalAlterConfigsRequestResource(), kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
	earliest := "earliest"
	of.ResourceType, of.ResourceName, set.Name, set.Value = kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset", &earliest
	of.Configs = append(of.Configs, set)
	r.Resources = append(r.Resources, of)
	if got, err := r.RequestWith(t.Context(), s.client()); err != nil || got.Resources[0].ErrorCode != 0 {
		t.Fatal(group, err, got)
	}
	c := s.client(kgo.ShareGroup(group), kgo.ConsumeTopics(from), kgo.ClientID("shares-"+from))
	polls(t, c, group, from)
	if err := c.FlushAcks(t.Context()); err != nil {
		t.Fatal(group, err)
	}
	return c
}

// polls reads until a topic's end.
func polls(t *testing.T, c *kgo.Client, group, from string) {
	t.Helper()
	left := records
	if from == topic {
		left = records*partitions - deleted
	}
	await(t, group+" to have read all of "+from, func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		c.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			left--
			r.Ack(kgo.AckAccept)
		})
		return left <= 0
	})
}

// streams begins an application of one member that has all tasks, and goes on until it is stopped.
func (s *side) streams(t *testing.T, group string) (stop func()) {
	t.Helper()
	w, client := &worker{group: group, id: "one"}, s.client(kgo.ClientID("streams"))
	await(t, "the application to have its tasks", func() bool { return w.streams(t, client) && w.tasks() == 2*partitions })
	w.streams(t, client) // tells that it has them
	ctx, cancel := context.WithCancel(context.Background())
	var beats sync.WaitGroup
	beats.Go(func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				w.streams(t, client)
			case <-ctx.Done():
				w.epoch = -1
				w.streams(t, client)
				return
			}
		}
	})
	return func() {
		cancel()
		beats.Wait()
	}
}

// inhabit makes a group of every kind with members, and one that they have left. It returns how the
// others leave.
func (s *side) inhabit(t *testing.T) (leave func()) {
	t.Helper()
	next, still := kgo.ServerSideBalancer(), kgo.InstanceID("still")
	s.commits(t, "simple")
	all := []*kgo.Client{
		s.reads(t, "classic", topic), s.reads(t, "classic", second, still),
		s.reads(t, "consumer", topic, next), s.reads(t, "consumer", second, next, still),
		s.reads(t, "mixed", topic), s.reads(t, "mixed", second, next),
		s.shares(t, "share", topic), s.shares(t, "share", second),
	}
	for _, gone := range []*kgo.Client{
		s.reads(t, "classic-left", topic), s.reads(t, "consumer-left", topic, next), s.shares(t, "share-left", topic),
	} {
		gone.Close()
	}
	s.streams(t, "streams-left")()
	s.commits(t, "streams-left")
	stop := s.streams(t, "streams")
	return func() {
		stop()
		for _, c := range all {
			c.Close()
		}
	}
}
