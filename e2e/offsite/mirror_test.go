package offsite

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestMirrorCopiesExactly(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, troupetest.Topic("txn", 1), troupetest.Topic("trimmed", 1), troupetest.Topic("emptied", 1))
	b := startMirrorSite(t, troupetest.Nodes(3))
	producer := a.Client(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for topic, start := range map[string]int64{"trimmed": 2, "emptied": 3} {
		a.produce(producer, topic, strings.Repeat("x", 1000), "y", "z")
		a.check(errOf(a.admin.DeleteRecords(a.ctx, offsetAt(topic, start))))
	}
	a.check(errOf(a.admin.CreateTopic(a.ctx, 1, 1, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0"),
	}, "compacted")))
	for _, v := range []string{"a=1", "b=1", "c=1", "a=2", "c=2"} {
		a.produce(producer, "compacted", v)
	}
	a.awaitValues("compacted", "b=1 a=2 c=2")
	a.check(a.begin("txn", "aborted").EndTransaction(a.ctx, kgo.TryAbort))
	a.check(a.begin("txn", "committed").EndTransaction(a.ctx, kgo.TryCommit))

	b.mirrorFrom(a, metadata.MirrorOptions{FollowLogStart: true})
	b.check(expect(b.differences(a), ""))
	b.awaitValues("trimmed", "z")
	b.awaitValues("compacted", "b=1 a=2 c=2")
	r := b.Client(kgo.ConsumeTopics("txn"), kgo.FetchIsolationLevel(kgo.ReadCommitted())).PollRecords(b.ctx, 1)
	b.check(r.Err())
	b.check(expect(string(r.Records()[0].Value), "committed"))

	b.MoveLeader("trimmed", 0, b.LeaderOf("trimmed", 0)%3+1)
	a.produce(producer, "trimmed", "later")
	a.produce(producer, "emptied", "later")
	b.check(expect(b.differences(a), ""))
	a.check(errOf(a.admin.DeleteRecords(a.ctx, offsetAt("trimmed", 3))))
	b.eventually("the idle partition is trimmed", func() error {
		_, starts := b.bounds(source.LogStart)
		return expect(starts[source.Key{Topic: "trimmed"}].Offset, 3)
	})
	b.awaitValues("trimmed", "later")
	b.CheckReplicasEqual()
}

func TestMirrorSynchronizesMetadata(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, authorizer, superUser, troupetest.Setting("log.retention.ms", "-1"))
	b := startMirrorSite(t, authorizer, superUser, troupetest.Topic("local", 1))
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	a.CreateTopic("t", 1)
	b.awaitCopy(a)
	b.check(expect(b.topic("t").Configs["retention.ms"], "-1"))

	deleted, _ := b.admin.DeleteRecords(b.ctx, offsetAt("t", 0))
	grown, _ := b.admin.UpdatePartitions(b.ctx, 2, "t")
	for _, err := range []error{b.client.ProduceSync(b.ctx, &kgo.Record{Topic: "t"}).FirstErr(), deleted.Error(),
		grown.Error()} {
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("change to a mirror topic: got %v, want POLICY_VIOLATION", err)
		}
	}

	a.CreateTopic("local", 1)
	a.check(errOf(a.admin.UpdatePartitions(a.ctx, 3, "t")))
	a.check(errOf(a.admin.AlterTopicConfigs(a.ctx, []kadm.AlterConfig{{Name: "segment.ms", Value: new("9")}}, "t")))
	a.check(errOf(a.admin.CreateACLs(a.ctx, kadm.NewACLs().Topics("t").Allow("User:app").Deny("User:*").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))))
	b.awaitStatus("the changes and the name conflict appear", func(s mirror.Status) bool {
		return len(s.Partitions) == 3 && b.topic("t").Configs["segment.ms"] == "9" &&
			len(hooks.Node(b.Broker(1)).Image().ACLs.All()) == 1 &&
			strings.Contains(fmt.Sprint(s.Sync.Problems), "same name")
	})
	i, err := migration.Check(a.ctx, a.client,
		migration.CheckOptions{MirrorOptions: metadata.MirrorOptions{Topics: "t"}, Scan: true})
	if err != nil || i.Blocked() || len(i.Topics) != 1 || !slices.Equal(i.Users, []string{"User:app"}) {
		t.Errorf("Check() = %+v, %v", i, err)
	}
}

func TestMirrorPromoteAndReverse(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	original := a.Client()
	a.produce(original, "t", "first")
	open := a.begin("t", "second")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	if s, err := b.mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{}); err != nil || s.State.CutOver() ||
		!strings.Contains(fmt.Sprint(s.Blockers), "transactions are open") {
		t.Fatalf("promotion with an open transaction: %+v, %v", s, err)
	}
	a.check(open.EndTransaction(a.ctx, kgo.TryCommit))
	b.check(b.admin.CommitAllOffsets(b.ctx, "moved", offsetAt("t", 2)))
	for _, group := range []string{"moved", "copied"} {
		a.check(a.admin.CommitAllOffsets(a.ctx, group, offsetAt("t", 1)))
	}
	b.awaitBlockers(mirror.PromoteOptions{}, `group-offsets group "moved"`)
	cutover := b.promote(mirror.PromoteOptions{Accept: []string{diff.GroupOffsets}})
	for group, want := range map[string]string{"moved": "2 77 note", "copied": "1 -1 note"} {
		fetched, err := b.admin.FetchOffsets(b.ctx, group)
		o := fetched["t"][0]
		b.check(errors.Join(err, expect(fmt.Sprint(o.At, o.LeaderEpoch, " ", o.Metadata), want)))
	}
	b.check(expect(b.produce(b.Client(), "t", "third"), 3))

	id := a.topic("t").ID
	a.check(errOf(a.failback(b, cutover, "").Run(a.ctx)))
	if err := original.ProduceSync(a.ctx, &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("write to the former source: %v", err)
	}
	a.awaitValues("t", "first second third")
	a.check(errors.Join(expect(a.differences(b), ""), expect(a.topic("t").ID, id),
		b.mirrors().Delete(b.ctx, mirrorName)))

	a.promote(mirror.PromoteOptions{Force: true})
	a.check(a.mirrors().Delete(a.ctx, mirrorName))
	stale := a.failback(b, cutover, t.TempDir())
	for _, err := range []error{errOf(stale.Plan(a.ctx)), errOf(stale.Run(a.ctx))} {
		if !strings.Contains(fmt.Sprint(err), "outdated") {
			t.Errorf("failback with a used report: %v", err)
		}
	}
	a.produce(a.Client(), "t", "writable")
}

// produceAs writes the first batch of a producer ID to partition 0 of topic t.
func (s *mirrorSite) produceAs(producerID int64, value string) {
	s.t.Helper()
	b := batch.Build([]batch.Record{{Value: []byte(value), Timestamp: time.Now().UnixMilli()}})
	b.SetProducer(producerID, 0, 0)
	req := kmsg.NewPtrProduceRequest()
	req.Acks, req.TimeoutMillis = -1, int32(polltest.HangTimeout.Milliseconds())
	req.Topics = []kmsg.ProduceRequestTopic{{
		Topic: "t", TopicID: s.topic("t").ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}},
	}}
	resp, err := req.RequestWith(s.ctx, s.client.Broker(1))
	s.check(err)
	s.check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// In redpanda#31659, the records of a producer with a mirrored ID were acknowledged as duplicates
// and lost.
func TestMirroredProducerIDAfterPromotion(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produceAs(7, "old")
	b.failOver(a)
	b.produceAs(7, "new")
	b.awaitValues("t", "old new")
}

// Producers of the former source reach the promoted cluster, as after a DNS change. Their batches
// must not cause those of a new producer to be discarded as duplicates.
func TestMirrorRedirectedProducerAfterFailover(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	redirected, _, err := a.client.ProducerID(a.ctx)
	a.check(err)
	b.failOver(a)
	b.produceAs(redirected, "troupe")
	for id := range int64(5) { // Kafka allocates from 0.
		b.produceAs(id, "kafka")
	}
	b.produce(b.client.Client, "t", "new")
	b.awaitValues("t", "troupe kafka kafka kafka kafka kafka new")
}

// In KAFKA-12635, a group received a wrong offset for a partition whose records were all deleted.
func TestMirrorPromoteCopiesOffsetOfEmptyPartition(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produce(a.Client(), "t", "x", "y", "z")
	a.check(errOf(a.admin.DeleteRecords(a.ctx, offsetAt("t", 3))))
	a.check(a.admin.CommitAllOffsets(a.ctx, "g", offsetAt("t", 3)))
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.promote(mirror.PromoteOptions{})
	fetched, err := b.admin.FetchOffsets(b.ctx, "g")
	b.check(errors.Join(err, expect(fetched["t"][0].At, 3), expect(b.produce(b.Client(), "t", "new"), 3)))
}

// After a failover drill, a new mirror cannot copy the topics that the drill made writable.
func TestMirrorReportsPreviouslyPromotedTopic(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	options := b.failOver(a).Options
	b.check(b.mirrors().Create(b.ctx, "again",
		mirror.Definition{Source: &metadata.MirrorSource{Brokers: a.Addresses()}, Options: &options}))
	var status mirror.Status
	b.eventually("the metadata is synchronized", func() (err error) {
		status, err = b.mirrors().Status(b.ctx, "again")
		return errors.Join(err, expect(status.Sync.At > 0, true))
	})
	if !strings.Contains(fmt.Sprint(status.Sync.Problems), "topic t: a local topic has the same name") {
		t.Errorf("got problems %q, want the promoted topic", status.Sync.Problems)
	}
}

func TestMirrorVerifyReportsFirstDifference(t *testing.T) {
	t.Parallel()
	for _, policy := range []string{"delete", "compact"} {
		opts := []troupetest.Option{troupetest.Topic("t", 1), troupetest.Setting("log.cleanup.policy", policy)}
		a, b := startMirrorSite(t, opts...), startMirrorSite(t)
		a.produce(a.Client(), "t", "same")
		b.mirrorFrom(a, metadata.MirrorOptions{})
		b.awaitCopy(a)
		status := b.promote(mirror.PromoteOptions{Force: true})
		a.produce(a.Client(), "t", "k=a")
		b.produce(b.Client(), "t", "k=b")
		status.Partitions[0].End++ // Treat the divergent record as copied.
		all, err := b.verify(a, status)
		if err != nil || !strings.Contains(all.Partitions[0].Difference, "at offset 1") {
			t.Errorf("%s: got %+v, %v", policy, all, err)
		}
	}
}

func TestMirrorTopicCreatedDuringCutoverIsReported(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	b.mirrorFrom(a, metadata.MirrorOptions{SyncIntervalMS: time.Hour.Milliseconds()})
	b.awaitCopy(a)
	started, created := make(chan struct{}), make(chan struct{})
	a.ControlKey(kmsg.ListOffsets.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		a.DropControl()
		close(started) // The promotion has listed the topics and begins its quiet period.
		a.SleepControl(func() { <-created })
		return nil, nil, false
	})
	result := make(chan mirror.Status, 1)
	go func() {
		status, _ := b.mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{DryRun: true})
		result <- status
	}()
	select {
	case <-started:
	case status := <-result:
		t.Fatalf("the promotion ended early: %+v", status)
	}
	_, err := a.admin.CreateTopic(a.ctx, 1, 1, nil, "late")
	close(created)
	status := <-result
	if err != nil || !strings.Contains(fmt.Sprint(status.Blockers), "topic late") {
		t.Fatalf("got blockers %q, %v; want the new topic", status.Blockers, err)
	}
	a.produce(a.Client(), "late", "x")
	all, err := b.verify(a, status)
	if err != nil || !strings.Contains(fmt.Sprint(all.Differences.Blocking()), "late-0: the partition exists only in") {
		t.Errorf("Verify() = %+v, %v; want the new topic", all, err)
	}
}

func TestMirrorPromoteBlockedByLagAndActiveGroup(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	for range 2 {
		a.produce(a.Client(kgo.ProducerBatchCompression(kgo.NoCompression())), "t", strings.Repeat("x", 10_000))
	}
	consumer := a.Client(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	a.check(consumer.CommitRecords(a.ctx, consumer.PollFetches(a.ctx).Records()...))
	b.mirrorFrom(a, metadata.MirrorOptions{BytesPerSecond: 1}) // The second batch is delayed for hours.
	options := b.awaitStatus("one batch is copied", func(s mirror.Status) bool { return s.Lag == 1 }).Options
	s, err := b.mirrors().Promote(b.ctx, mirrorName, mirror.PromoteOptions{})
	for _, want := range []string{"the mirror ends at offset 1", "has members on the source"} {
		if err != nil || s.State.CutOver() || !strings.Contains(fmt.Sprint(s.Blockers), want) {
			t.Errorf("got %+v, %v; want the blocker %q", s, err, want)
		}
	}
	options.BytesPerSecond = 0
	b.check(b.mirrors().Update(b.ctx, mirrorName, mirror.Definition{Options: &options}))
	b.check(expect(b.promote(mirror.PromoteOptions{Accept: []string{diff.ActiveGroups}}).Partitions[0].End, 2))
}

func TestMirrorPromoteManyPartitions(t *testing.T) {
	longtest.Require(t)
	a, b := startMirrorSite(t, troupetest.Topic("t", 1000)), startMirrorSite(t)
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	started := time.Now()
	b.check(expect(b.promote(mirror.PromoteOptions{}).PartitionCount, 1000))
	t.Logf("promotion took %v, including a quiet period of %v", time.Since(started), mirror.MinQuietPeriod)
}
