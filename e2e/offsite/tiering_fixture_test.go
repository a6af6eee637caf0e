package offsite

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const tieredTopic = "events"

// Special ListOffsets timestamps.
const (
	latest = -1 - iota
	earliest
	maxTimestamp
	earliestLocal
	latestTiered
	pendingUpload
)

// tieredCluster is an in-process cluster with one tiered partition, whose records leave the nodes
// as soon as possible.
type tieredCluster struct {
	*troupetest.Cluster
	t      *testing.T
	url    string
	bucket objstore.Bucket
	client *kgo.Client
	admin  *kadm.Client
	values []string // committed values, in order
	origin time.Time
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func parseSettings(settings string) map[string]*string {
	all := make(map[string]*string)
	for s := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(s, "=")
		all[name] = &value
	}
	return all
}

func startTieredCluster(t *testing.T, url string, nodes int, options ...troupetest.Option) *tieredCluster {
	f := &tieredCluster{t: t, url: url, origin: time.Now().Add(-time.Hour)}
	f.Cluster = inprocess.Start(t, append(options, troupetest.Nodes(nodes),
		troupetest.Setting("object.store.url", url),
		troupetest.Setting("remote.log.manager.task.interval.ms", "20"))...)
	f.client, f.admin = f.Client(), f.Admin()
	var err error
	f.bucket, err = objstore.Open(t.Context(), url)
	must(t, err)
	t.Cleanup(func() { f.bucket.Close() })
	_, err = f.admin.CreateTopic(t.Context(), 1, int16(nodes),
		parseSettings("remote.storage.enable=true local.retention.ms=1 segment.bytes=14"), tieredTopic)
	must(t, err)
	inprocess.AwaitMetadata(t, f.Cluster)
	return f
}

func (f *tieredCluster) alter(settings string) error {
	var changes []kadm.AlterConfig
	for name, value := range parseSettings(settings) {
		changes = append(changes, kadm.AlterConfig{Name: name, Value: value})
	}
	results, err := f.admin.AlterTopicConfigs(f.t.Context(), changes, tieredTopic)
	must(f.t, err)
	inprocess.AwaitMetadata(f.t, f.Cluster)
	return results[0].Err
}

func (f *tieredCluster) timeOf(i int) time.Time { return f.origin.Add(time.Duration(i) * time.Second) }

// produce writes n records in separate batches, so each becomes a segment.
func (f *tieredCluster) produce(client *kgo.Client, n int) {
	f.t.Helper()
	for range n {
		r := &kgo.Record{Topic: tieredTopic, Value: fmt.Append(nil, len(f.values)), Timestamp: f.timeOf(len(f.values))}
		must(f.t, client.ProduceSync(f.t.Context(), r).FirstErr())
		f.values = append(f.values, string(r.Value))
	}
}

func (f *tieredCluster) eventually(description string, check func(context.Context) error) {
	f.t.Helper()
	polltest.Eventually(f.t, description, check)
}

func (f *tieredCluster) awaitOffset(timestamp, want int64) {
	f.t.Helper()
	f.eventually(fmt.Sprintf("ListOffsets(%d) returns %d", timestamp, want), func(ctx context.Context) error {
		r, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
		p.Timestamp = timestamp
		r.Topics = []kmsg.ListOffsetsRequestTopic{
			{Topic: tieredTopic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}},
		}
		response, err := r.RequestWith(ctx, f.client)
		if err != nil {
			return err
		}
		if got := response.Topics[0].Partitions[0]; got.ErrorCode != 0 || got.Offset != want {
			return fmt.Errorf("offset %d, error %v", got.Offset, kerr.ErrorForCode(got.ErrorCode))
		}
		return nil
	})
}

// wantValues consumes the topic and fails on any error or unexpected record.
func (f *tieredCluster) wantValues(want []string, options ...kgo.Opt) {
	f.t.Helper()
	client := f.Client(append(options, kgo.ConsumeTopics(tieredTopic))...)
	defer client.Close()
	ctx := polltest.Context(f.t)
	for len(want) > 0 {
		fetches := client.PollFetches(ctx)
		must(f.t, fetches.Err())
		for _, r := range fetches.Records() {
			if len(want) == 0 || string(r.Value) != want[0] {
				f.t.Fatalf("consumed %q at offset %d, want %v", r.Value, r.Offset, want)
			}
			want = want[1:]
		}
	}
}

// awaitObjects waits until the bucket has n tiered objects and returns their keys.
func (f *tieredCluster) awaitObjects(n int) (keys []string) {
	f.t.Helper()
	prefix := remotelog.ClusterDir(hooks.Node(f.Broker(1)).Image().ClusterID)
	f.eventually(fmt.Sprintf("the bucket has %d objects", n), func(ctx context.Context) error {
		keys = nil
		err := f.bucket.List(ctx, prefix, func(o objstore.Object) bool {
			keys = append(keys, o.Key)
			return true
		})
		if err == nil && len(keys) != n {
			return fmt.Errorf("objects: %v", keys)
		}
		return err
	})
	return keys
}

func (f *tieredCluster) awaitLog(text string) {
	f.t.Helper()
	f.eventually("the node logs "+text, func(context.Context) error {
		if !strings.Contains(f.Log(1), text) {
			return fmt.Errorf("%q is not logged", text)
		}
		return nil
	})
}
