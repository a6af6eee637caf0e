package offsite

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// fetchBatches returns the batches of one response from partition 0.
func (s *mirrorSite) fetchBatches(client *kgo.Client, topic string, offset int64) (all []batch.Batch, _ error) {
	layout, err := s.client.Layout(s.ctx, []string{topic})
	if err != nil {
		return nil, err
	}
	p, err := layout.Locate(source.Key{Topic: topic})
	if err != nil {
		return nil, err
	}
	f := source.Fetch(s.ctx, client.Broker(int(p.Leader)), []source.Position{{Partition: p, Offset: offset}},
		source.FetchOptions{MaxBytes: 1 << 20, MaxBatchBytes: 1 << 20})[0]
	for b, rest, ok := batch.Next(f.Batches); ok; b, rest, ok = batch.Next(rest) {
		all = append(all, b)
	}
	return all, f.Err
}

// awaitRemoval writes to a compacted topic until it has no batch at the given offset.
func (s *mirrorSite) awaitRemoval(client *kgo.Client, topic string, offset int64) {
	s.t.Helper()
	s.eventually("compaction removes the batch", func() error {
		s.produce(client, topic, "tick")
		batches, err := s.fetchBatches(client, topic, offset)
		if err == nil && (len(batches) == 0 || batches[0].BaseOffset() == offset) {
			err = fmt.Errorf("%s still has offset %d", topic, offset)
		}
		return err
	})
}

// While the mirror is paused, the source removes a superseded record, a tombstone and a marker.
func TestMirrorOvertakenByCompaction(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a := startMirrorSite(t, troupetest.Nodes(1), troupetest.Setting("log.cleaner.backoff.ms", "100"))
	b, client := startMirrorSite(t, troupetest.Nodes(1)), a.Client()
	for _, topic := range []string{"aborted", "deleted", "updated"} {
		a.check(errOf(a.admin.CreateTopic(a.ctx, 1, 1, map[string]*string{
			"cleanup.policy": new("compact"), "delete.retention.ms": new("1"), "segment.ms": new("1"),
			"min.cleanable.dirty.ratio": new("0"),
		}, topic)))
	}
	a.produce(client, "deleted", "k=1")
	a.produce(client, "updated", "k=1", "other=1")
	aborted := a.begin("aborted", "k=1")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	b.check(b.mirrors().SetPaused(b.ctx, mirrorName, true))

	a.check(aborted.EndTransaction(a.ctx, kgo.TryAbort))
	a.check(client.ProduceSync(a.ctx, &kgo.Record{Topic: "deleted", Key: []byte("k")}).FirstErr())
	a.produce(client, "updated", "k=2")
	a.produce(client, "updated", "k=3")
	for topic, offset := range map[string]int64{"aborted": 1, "deleted": 1, "updated": 2} {
		a.awaitRemoval(client, topic, offset)
	}
	b.check(b.mirrors().SetPaused(b.ctx, mirrorName, false))
	b.awaitStatus("only the partitions that missed a deletion stop", func(s mirror.Status) bool {
		p := s.Partitions
		return strings.Contains(p[0].Error, "marker of the transaction at offset 0") &&
			strings.Contains(p[1].Error, "deleted the key of offset 0") &&
			p[2].State == mirror.Copying && p[2].End > 3 && !p[2].Verifying
	})

	before, err := b.mirrors().Status(b.ctx, mirrorName)
	b.check(err)
	for _, topic := range []string{"aborted", "deleted"} {
		b.check(b.mirrors().Recopy(b.ctx, mirrorName, topic, 0))
	}
	if after := b.awaitCopy(a); after.Partitions[1].Epoch <= before.Partitions[1].Epoch {
		t.Errorf("the leader epoch did not increase: %+v", after.Partitions[1])
	}
	for _, topic := range []string{"aborted", "deleted"} {
		if values := strings.Join(b.committed(topic), " "); strings.Contains(values, "k=1") || values == "" {
			t.Errorf("%s contains %q after the recopy", topic, values)
		}
	}
}

func TestMirrorFetchOmitsEmptyBatches(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Nodes(1), troupetest.Topic("t", 1)), startMirrorSite(t, troupetest.Nodes(1))
	record, id := batch.Build(make([]batch.Record, 1)), a.topic("t").ID
	record.SetBaseOffset(5)
	a.intercept(kmsg.Fetch, func(r kmsg.Response) {
		r.(*kmsg.FetchResponse).Topics = []kmsg.FetchResponseTopic{{
			TopicID: id, Partitions: []kmsg.FetchResponseTopicPartition{{
				HighWatermark: 9, RecordBatches: slices.Concat(batch.Empty(2, 3, 0), record, batch.Empty(8, 9, 0)),
			}},
		}}
	})
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitStatus("the batches are copied", func(s mirror.Status) bool {
		return len(s.Partitions) > 0 && s.Partitions[0].End == 9
	})
	for _, c := range []struct {
		versions *kversion.Versions
		offset   int64
		want     string // end offsets and record counts
	}{
		{kversion.Stable(), 0, "6:1"}, {kversion.Stable(), 6, "9:0"},
		{kversion.V2_1_0(), 0, "6:1"}, {kversion.V2_1_0(), 6, ""},
	} {
		batches, err := b.fetchBatches(b.Client(kgo.MaxVersions(c.versions)), "t", c.offset)
		b.check(err)
		got := ""
		for _, b := range batches {
			got += fmt.Sprintf("%d:%d", b.NextOffset(), b.Count())
		}
		b.check(expect(got, c.want))
	}
}

func TestMirrorStartTimeOverridesAndRecopy(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a := startMirrorSite(t, troupetest.Nodes(3))
	b := startMirrorSite(t, troupetest.Nodes(3), troupetest.Setting("default.replication.factor", "1"))
	b.mirrorFrom(a, metadata.MirrorOptions{
		StartTimeMS: time.Now().Add(-time.Hour).UnixMilli(), TopicConfigs: map[string]string{"retention.ms": "-1"},
	})
	b.check(b.mirrors().SetPaused(b.ctx, mirrorName, true))
	b.AwaitCaughtUp()
	b.check(expect(b.awaitCopy(a).Lag, -1))

	a.check(errOf(a.admin.CreateTopic(a.ctx, 2, 3, nil, "t")))
	a.AwaitCaughtUp() // awaitCopy would not wait for a topic that the queried node omits.
	client := a.Client()
	for partition := range int32(2) {
		old := &kgo.Record{Topic: "t", Partition: partition, Value: []byte("old")}
		old.Timestamp = time.Now().Add(-2 * time.Hour)
		a.check(client.ProduceSync(a.ctx, old).FirstErr())
	}
	a.produce(client, "t", "new")
	b.check(b.mirrors().SetPaused(b.ctx, mirrorName, false))
	options := b.awaitCopy(a).Options
	b.awaitValues("t", "new")
	b.check(expect(b.topic("t").Partitions[0].ReplicationFactor(), 3))

	const setting = "max.message.bytes"
	a.check(errOf(a.admin.AlterTopicConfigs(a.ctx, []kadm.AlterConfig{{Name: setting, Value: new("999")}}, "t")))
	b.eventually("the setting is copied", func() error { return expect(b.topic("t").Configs[setting], "999") })
	b.check(expect(b.topic("t").Configs["retention.ms"], "-1"))

	options.StartTimeMS = 0
	b.check(b.mirrors().Update(b.ctx, mirrorName, mirror.Definition{Options: &options}))
	b.check(b.mirrors().Recopy(b.ctx, mirrorName, "t", 0))
	b.awaitCopy(a)
	b.awaitValues("t", "old new")
}
