package offsite

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestTieringFetchAndListOffsetsAcrossLocalStart(t *testing.T) {
	const remote = remotelog.PageRefs + 3
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.awaitOffset(latestTiered, -1)
	f.produce(f.client, remote)
	f.awaitOffset(earliestLocal, remote)
	f.awaitObjects(remote + 1)
	f.awaitOffset(maxTimestamp, remote-1)
	must(t, f.alter("remote.log.copy.disable=true local.retention.ms=-2"))
	f.Stop(1)
	f.Restart(1)
	f.produce(f.client, 2)
	for timestamp, want := range map[int64]int64{
		earliest: 0, earliestLocal: remote, latestTiered: remote - 1, pendingUpload: remote, latest: remote + 2,
		f.timeOf(7).UnixMilli(): 7, f.timeOf(remote).UnixMilli(): remote, maxTimestamp: remote + 1,
	} {
		f.awaitOffset(timestamp, want)
	}
	// The fetch must be woken by the remote read, because its wait exceeds the test's timeout.
	f.wantValues(f.values, kgo.FetchMaxWait(2*polltest.HangTimeout))
}

func TestReadCommittedSkipsRemoteAborts(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	producer := f.Client(kgo.TransactionalID("writer"))
	f.produce(f.client, 1)
	must(t, producer.BeginTransaction())
	for range 3 {
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: tieredTopic, Value: []byte("aborted")}).FirstErr())
		f.produce(f.client, 1)
	}
	f.awaitOffset(pendingUpload, 1)
	must(t, producer.EndTransaction(t.Context(), kgo.TryAbort))
	must(t, producer.BeginTransaction())
	f.produce(producer, 2)
	must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
	f.awaitOffset(earliestLocal, 11)
	f.wantValues(f.values, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
}

func TestShareGroupReadsRemoteRecords(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1,
		troupetest.Setting("share.coordinator.state.topic.num.partitions", "1"),
		troupetest.Setting("group.share.heartbeat.interval.ms", "100"))
	f.produce(f.client, 5)
	f.awaitOffset(earliestLocal, 5)
	f.setShareReset("by_duration:PT2H")
	f.wantValues(f.values, kgo.ShareGroup("workers"))
}

// setShareReset sets the initial position of the share group "workers".
func (f *tieredCluster) setShareReset(position string) {
	f.t.Helper()
	r := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: &position},
		},
	}}
	response, err := r.RequestWith(f.t.Context(), f.client)
	must(f.t, err)
	must(f.t, kerr.ErrorForCode(response.Resources[0].ErrorCode))
}

// librdkafka repeats a failed ShareFetch without a backoff.
func TestShareFetchReportsFailedRemoteReadAfterWait(t *testing.T) {
	const wait = 100 * time.Millisecond
	f := startTieredCluster(t, newBucketURL(t), 1,
		troupetest.Setting("share.coordinator.state.topic.num.partitions", "1"),
		troupetest.Setting("group.share.heartbeat.interval.ms", "100"))
	f.produce(f.client, 1)
	f.awaitOffset(earliestLocal, 1)
	must(t, f.bucket.Delete(t.Context(), f.awaitObjects(1)[0]))
	f.setShareReset("earliest")
	f.Client(kgo.ConsumeTopics(tieredTopic), kgo.ShareGroup("workers")) // initializes the share partition
	topicID := hooks.Node(f.Broker(1)).Image().Topics[tieredTopic].ID
	f.eventually("the ShareFetch fails", func(ctx context.Context) error {
		r := kmsg.NewPtrShareFetchRequest()
		r.GroupID, r.MemberID = new("workers"), new("member")
		r.MaxWaitMillis, r.MaxRecords = int32(wait.Milliseconds()), 1
		r.Topics = []kmsg.ShareFetchRequestTopic{
			{TopicID: topicID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}},
		}
		sent := time.Now()
		response, err := r.RequestWith(ctx, f.client.Broker(1))
		if err != nil {
			return err
		}
		if len(response.Topics) == 0 || response.Topics[0].Partitions[0].ErrorCode != kerr.KafkaStorageError.Code {
			return fmt.Errorf("response: %+v", response)
		}
		if elapsed := time.Since(sent); elapsed < wait {
			t.Errorf("the error arrived after %s, want at least %s", elapsed, wait)
		}
		return nil
	})
}

func TestTieringLaggingReplicaReceivesManifest(t *testing.T) {
	longtest.Require(t)
	f := startTieredCluster(t, newBucketURL(t), 3)
	f.produce(f.client, 3)
	leader := f.LeaderOf(tieredTopic, 0)
	f.Kill(leader)
	f.produce(f.client, 3)
	f.awaitOffset(earliestLocal, 6)
	f.Restart(leader)
	f.AwaitInSync(tieredTopic, 3)
	f.MoveLeader(tieredTopic, 0, leader)
	f.produce(f.client, 3)
	f.awaitOffset(earliestLocal, 9)
	f.wantValues(f.values)
	f.CheckReplicasEqual()
}

func TestTieringDeletionRemovesObjects(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.produce(f.client, 8)
	f.awaitOffset(earliestLocal, 8)
	dir := path.Dir(f.awaitObjects(8)[0]) + "/"
	must(t, tiering.PutHold(t.Context(), f.bucket, "other", "test", []tiering.Hold{{Prefix: dir, From: 0, To: 1}}))

	_, err := f.admin.DeleteRecords(t.Context(), kadm.Offsets{tieredTopic: {0: {Topic: tieredTopic, At: 3}}})
	must(t, err)
	f.awaitObjects(6)
	f.wantValues(f.values[3:])
	must(t, tiering.DeleteHold(t.Context(), f.bucket, "other", "test"))
	f.awaitObjects(5)

	must(t, f.alter("retention.bytes=100")) // more than one batch
	f.awaitOffset(earliest, 6)
	f.awaitObjects(2)
	must(t, f.alter("retention.ms=60000"))
	f.awaitObjects(0)

	must(t, f.alter("retention.ms=-1 retention.bytes=-1"))
	f.produce(f.client, 2)
	f.awaitOffset(earliestLocal, 10)
	must(t, f.alter("remote.storage.enable=false remote.log.delete.on.disable=true"))
	f.awaitOffset(earliest, 10)
	f.awaitObjects(0)

	must(t, f.alter("remote.storage.enable=true"))
	f.produce(f.client, 2)
	f.awaitObjects(2)
	_, err = f.admin.DeleteTopic(t.Context(), tieredTopic)
	must(t, err)
	f.awaitObjects(0)
}

func TestTieringRequestedDeletionsOutliveSettings(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.produce(f.client, 4)
	f.awaitOffset(earliestLocal, 4)
	hold := []tiering.Hold{{To: 4}} // delays the sweep
	must(t, tiering.PutHold(t.Context(), f.bucket, "other", "test", hold))
	must(t, f.alter("retention.bytes=100"))
	f.awaitOffset(earliest, 2)
	must(t, f.alter("retention.bytes=-1"))
	must(t, tiering.DeleteHold(t.Context(), f.bucket, "other", "test"))
	f.awaitObjects(2)

	// The changes follow each other sooner than the archiver's checks.
	for end := int64(4); end < 7; end++ {
		must(t, f.alter("remote.storage.enable=false remote.log.delete.on.disable=true"))
		must(t, f.alter("remote.storage.enable=true remote.log.delete.on.disable=false"))
		f.produce(f.client, 1)
		f.awaitOffset(earliestLocal, end+1)
		f.awaitOffset(earliest, end)
	}
	f.awaitObjects(1)
	f.wantValues(f.values[6:])
}

func TestTieringCorruptObjectIsReportedAndNotSkipped(t *testing.T) {
	longtest.Require(t)
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.produce(f.client, 2)
	f.awaitOffset(earliestLocal, 2)
	key := f.awaitObjects(2)[0]
	object, err := f.bucket.Get(t.Context(), key, 0, -1)
	must(t, err)
	must(t, f.bucket.Put(t.Context(), key, append([]byte{1}, object[1:]...)))
	consumer := f.Client(kgo.ConsumeTopics(tieredTopic), kgo.KeepRetryableFetchErrors(),
		kgo.FetchMaxWait(50*time.Millisecond))
	ctx := polltest.Context(t)
	if fetches := consumer.PollFetches(ctx); !errors.Is(fetches.Err(), kerr.KafkaStorageError) {
		t.Fatalf("fetched %d records with error %v, want KAFKA_STORAGE_ERROR", fetches.NumRecords(), fetches.Err())
	}
	f.awaitLog(key)
	f.eventually("health reports the object and its partition", func(ctx context.Context) error {
		f.AdvanceTime(time.Second)
		h := hooks.Node(f.Broker(1)).Health(ctx)
		if len(h.Problems) != 1 || h.Problems[0].Partition != tieredTopic+"-0" ||
			!strings.Contains(h.Problems[0].Reason, key) || !diagnosis.Has(h.Findings, "remote-read-failing") {
			return fmt.Errorf("problems: %+v", h.Problems)
		}
		return nil
	})
	must(t, f.bucket.Put(t.Context(), key, object))
	f.wantValues(f.values, kgo.FetchMaxWait(50*time.Millisecond))
}

func TestTieringRestartReportsOwnershipCheck(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.produce(f.client, 1)
	f.awaitOffset(earliestLocal, 1)
	f.Stop(1)
	f.Restart(1)
	f.eventually("the node reports the wait", func(ctx context.Context) error {
		if !hooks.Node(f.Broker(1)).Observe(ctx).Tiering.AwaitsOwnership {
			return errors.New("no wait is reported")
		}
		return nil
	})
}

func TestTieringUnusableBucketDoesNotAffectLocalLog(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "bucket")
	must(t, os.WriteFile(dir, nil, 0o600))
	f := startTieredCluster(t, objstore.FileURL(dir), 1)
	f.awaitLog("object store check or cleanup failed")
	f.produce(f.client, 3)
	f.wantValues(f.values)
	f.eventually("health reports the stall", func(ctx context.Context) error {
		f.AdvanceTime(time.Second)
		h := hooks.Node(f.Broker(1)).Health(ctx)
		if !h.Healthy || len(h.Problems) < 2 ||
			!diagnosis.Has(h.Findings, diagnosis.Code(clusterhealth.UploadStalled)) {
			return fmt.Errorf("problems: %+v", h.Problems)
		}
		return nil
	})
	f.awaitOffset(earliestLocal, 0)
	must(t, os.Remove(dir))
	f.awaitOffset(earliestLocal, 3)
}

func TestInvalidTieringSettingsAreRejected(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	for _, settings := range []string{
		"cleanup.policy=compact", "remote.storage.enable=false", "remote.log.copy.disable=true",
		"local.retention.ms=-1", "retention.bytes=5 local.retention.bytes=6", "remote.copy.lag.ms=2",
	} {
		if err := f.alter(settings); !errors.Is(err, kerr.InvalidConfig) {
			t.Errorf("%s: error = %v, want INVALID_CONFIG", settings, err)
		}
	}
	admin := inprocess.Start(t, troupetest.Setting("object.store.url", "")).Admin()
	_, err := admin.CreateTopic(t.Context(), 1, 1, parseSettings("remote.storage.enable=true"), tieredTopic)
	if !errors.Is(err, kerr.InvalidConfig) {
		t.Errorf("without an object store: error = %v, want INVALID_CONFIG", err)
	}
}

// The console and the CLI read existing records with MinBytes 0.
func TestFetchWithoutMinBytesWaitsForRemoteRecords(t *testing.T) {
	f := startTieredCluster(t, newBucketURL(t), 1)
	f.produce(f.client, 1)
	f.awaitOffset(earliestLocal, 1)
	r, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	r.MaxWaitMillis, p.PartitionMaxBytes = int32(polltest.HangTimeout.Milliseconds()), 1
	r.Topics = []kmsg.FetchRequestTopic{
		{
			TopicID:    hooks.Node(f.Broker(1)).Image().Topics[tieredTopic].ID,
			Partitions: []kmsg.FetchRequestTopicPartition{p},
		},
	}
	response, err := r.RequestWith(t.Context(), f.client.Broker(1))
	must(t, err)
	if got := response.Topics[0].Partitions[0]; len(got.RecordBatches) == 0 {
		t.Errorf("the response has no records: %+v", got)
	}
}

func init() {
	// Each client has its own bucket, like a file:// directory that the nodes do not share.
	objstore.Register("unshared", func(context.Context, *url.URL) (objstore.Bucket, error) {
		return objstore.NewMemory(), nil
	})
}

func TestTieringUnsharedBucketPausesUploads(t *testing.T) {
	f := startTieredCluster(t, "unshared://bucket", 3)
	f.produce(f.client, 1)
	f.eventually("the leader reports the cause", func(ctx context.Context) error {
		status := hooks.Node(f.Broker(f.LeaderOf(tieredTopic, 0))).Observe(ctx).Tiering.Partitions
		if text := fmt.Sprint(status); !strings.Contains(text, "same bucket on all nodes") {
			return errors.New(text)
		}
		return nil
	})
	f.awaitOffset(latestTiered, -1)
	f.wantValues(f.values)
}
