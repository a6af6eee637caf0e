package offsite

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

type backupCluster struct {
	*troupetest.Cluster
	t     *testing.T
	ctx   context.Context
	admin *kadm.Client
	via   int // node that receives backup requests
}

func startBackupCluster(t *testing.T, bucket string, nodes int, options ...troupetest.Option) *backupCluster {
	t.Helper()
	c := inprocess.Start(t, append(options, troupetest.Nodes(nodes), troupetest.Setting("object.store.url", bucket),
		troupetest.Setting("share.coordinator.state.topic.num.partitions", fmt.Sprint(nodes)),
		troupetest.Setting("offsets.topic.num.partitions", fmt.Sprint(nodes+1)),
		troupetest.ClientOptions(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
			kgo.FetchMaxWait(100*time.Millisecond)))...)
	ctx := polltest.Context(t)
	return &backupCluster{c, t, ctx, c.Admin(), nodes}
}

func (c *backupCluster) check(errs ...error) {
	c.t.Helper()
	for _, err := range errs {
		if err != nil {
			c.t.Fatal(err)
		}
	}
}

func (c *backupCluster) service() backup.Service { return hooks.Node(c.Broker(c.via)).Backups() }

// createPoint retries, because a cut fails during elections and on an overloaded machine.
func (c *backupCluster) createPoint() (p backup.PointInfo) {
	c.t.Helper()
	polltest.Until(c.t, "a restore point", func() bool {
		report, err := c.service().Create(c.ctx, backup.CreateRequest{RequireComplete: true}, new(backup.Tracker))
		if p = report.Point; err != nil {
			c.t.Log(err)
		}
		return err == nil
	})
	return p
}

func (c *backupCluster) restore(s backup.Selector, newName string) error {
	_, err := c.service().Restore(c.ctx, backup.RestoreRequest{Selector: s, NewName: newName}, new(backup.Tracker))
	inprocess.AwaitMetadata(c.t, c.Cluster)
	return err
}

// createTopic creates a topic with one partition and the given setting names and values.
func (c *backupCluster) createTopic(name string, settings ...string) {
	c.t.Helper()
	configs := make(map[string]*string)
	for pair := range slices.Chunk(settings, 2) {
		configs[pair[0]] = &pair[1]
	}
	_, err := c.admin.CreateTopic(c.ctx, 1, -1, configs, name)
	c.check(err)
	inprocess.AwaitMetadata(c.t, c.Cluster)
}

func (c *backupCluster) deleteTopic(name string) {
	c.t.Helper()
	_, err := c.admin.DeleteTopic(c.ctx, name)
	c.check(err)
	inprocess.AwaitMetadata(c.t, c.Cluster)
}

// produce writes records with three distinct keys to partition 0.
func (c *backupCluster) produce(topic string, n int) {
	c.t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i%3), Value: fmt.Append(nil, i)})
	}
	c.check(c.Client().ProduceSync(c.ctx, records...).FirstErr())
}

// read returns the committed records of a topic. It blocks if a transaction is open.
func (c *backupCluster) read(topic string) (records []*kgo.Record) {
	c.t.Helper()
	client := c.Client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer client.PurgeTopicsFromClient(topic)
	remaining := make(map[int32]int64)
	polltest.Until(c.t, "the end offsets", func() bool {
		ends, err := kadm.NewClient(client).ListEndOffsets(c.ctx, topic)
		ends.Each(func(o kadm.ListedOffset) {
			if o.Offset > 0 {
				remaining[o.Partition] = o.Offset
			}
		})
		return err == nil && ends.Error() == nil
	})
	for len(remaining) > 0 {
		fetches := client.PollFetches(c.ctx)
		c.check(fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= remaining[r.Partition] {
				delete(remaining, r.Partition)
			}
		}
	}
	return records
}

func (c *backupCluster) wantRecords(topic string, want []*kgo.Record) {
	c.t.Helper()
	describe := func(records []*kgo.Record) (lines []string) {
		for _, r := range records {
			lines = append(lines, fmt.Sprintf("%d:%s=%s@%d", r.Offset, r.Key, r.Value, r.Timestamp.UnixMilli()))
		}
		return lines
	}
	if got := describe(c.read(topic)); !slices.Equal(got, describe(want)) {
		c.t.Fatalf("%s: got records %v, want %v", topic, got, describe(want))
	}
}

func offsetOf(topic string, at int64) (o kadm.Offsets) {
	o.Add(kadm.Offset{Topic: topic, At: at, LeaderEpoch: -1})
	return o
}

// committed returns a group's offset for partition 0, or 0 if it has none.
func (c *backupCluster) committed(group, topic string) int64 {
	c.t.Helper()
	all, err := c.admin.FetchOffsets(c.ctx, group)
	c.check(err, all.Error())
	o, _ := all.Lookup(topic, 0)
	return max(o.At, 0)
}
