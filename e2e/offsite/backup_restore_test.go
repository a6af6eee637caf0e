package offsite

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/backup"
	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestRestoreDeletedTopicWhileServing(t *testing.T) {
	c := startBackupCluster(t, newBucketURL(t), 3, troupetest.Topic("orders", 2), troupetest.Topic("other", 1))
	c.produce("orders", 20)
	c.createPoint()
	c.produce("orders", 20)
	trimmed, err := c.admin.DeleteRecords(c.ctx, offsetOf("orders", 7))
	c.check(err, trimmed.Error(), c.admin.CommitAllOffsets(c.ctx, "g", offsetOf("orders", 12)))
	want := c.read("orders")
	c.createPoint()
	orders := backup.Selector{Topic: "orders"}
	if err := c.restore(orders, ""); err == nil || !strings.Contains(err.Error(), "already exists") {
		t.Fatalf("restoring over an existing topic: got error %v", err)
	}
	c.deleteTopic("orders")
	c.createPoint()

	result, producer := make(chan error, 1), c.Client()
	go func() { result <- c.restore(orders, "") }()
	polltest.Until(c.t, "the restore", func() bool {
		c.check(producer.ProduceSync(c.ctx, &kgo.Record{Topic: "other"}).FirstErr())
		return len(result) > 0
	})
	c.check(<-result, c.restore(orders, "copy"))
	for _, topic := range []string{"orders", "copy"} {
		c.wantRecords(topic, want)
		c.admin = c.Admin() // The previous client cached the deleted topic's ID.
		if got := c.committed("g", topic); got != 12 {
			t.Errorf("%s: got committed offset %d, want 12", topic, got)
		}
		c.produce(topic, 1)
		if got := c.read(topic); got[len(got)-1].Offset != 40 {
			t.Errorf("%s: the next record has offset %d, want 40", topic, got[len(got)-1].Offset)
		}
	}
}

func (c *backupCluster) view(topic string) *replica.View {
	n := hooks.Node(c.Broker(c.LeaderOf(topic, 0)))
	return n.Replica(n.Image().Partition(topic, 0).RaftGroup).View()
}

func TestRestoreClusterOntoMoreNodes(t *testing.T) {
	bucket := newBucketURL(t)
	c := startBackupCluster(t, bucket, 1, troupetest.Topic("txn", 1), troupetest.Topic("empty", 1),
		troupetest.Topic("tmp-1", 1),
		troupetest.Setting("backup.topics.exclude", "tmp-*"))
	c.createTopic("table", "cleanup.policy", "compact", "segment.ms", "1", "min.cleanable.dirty.ratio", "0")
	c.produce("table", 30)
	c.createPoint()
	c.produce("table", 10)
	polltest.Until(c.t, "compaction", func() bool { return c.view("table").Source().Cleaned.Upto == 40 })
	c.produce("empty", 5)
	_, err := c.admin.DeleteRecords(c.ctx, offsetOf("empty", 5))
	c.check(err)
	c.produce("txn", 2)
	table, committed := c.read("table"), c.read("txn")
	open := c.Client(kgo.TransactionalID("open"))
	c.check(open.BeginTransaction(), open.ProduceSync(c.ctx, &kgo.Record{Topic: "txn"}).FirstErr())
	users, err := c.admin.AlterUserSCRAMs(c.ctx, nil,
		[]kadm.UpsertSCRAM{{User: "app", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	c.check(err, users.Error())
	c.submit(metadata.Command{CreateACLs: &metadata.CreateACLs{ACLs: []metadata.ACL{
		{Kind: 2, Pattern: 3, Name: "txn", Principal: "User:app", Host: "*", Operation: 3, Permission: 3},
	}}})
	c.submit(metadata.Command{AlterClientQuotas: &metadata.AlterClientQuotas{Entries: []metadata.QuotaChange{
		{Entity: metadata.QuotaEntity{User: "app"}, Set: map[string]*float64{"producer_byte_rate": new(1e6)}},
	}}})
	p, before := c.createPoint(), hooks.Node(c.Broker(1)).Image()
	c.check(open.EndTransaction(c.ctx, kgo.TryCommit))
	c.Close()

	c = startBackupCluster(t, bucket, 3, troupetest.Setting("super.users", "User:ANONYMOUS"),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	c.check(c.restore(backup.Selector{ClusterID: p.ClusterID}, ""))
	c.wantRecords("table", table)
	c.wantRecords("txn", committed)
	if v := c.view("empty"); v.LogStart != 5 || v.HighWatermark != 5 {
		t.Errorf("the empty log has offsets [%d, %d), want [5, 5)", v.LogStart, v.HighWatermark)
	}
	state := func(i *metadata.Image) []any {
		credentials := map[metadata.CredentialKey]metadata.Credential{}
		for key, credential := range i.Credentials {
			credential.UserEpoch = 0 // Each cluster assigns its own.
			credentials[key] = credential
		}
		return []any{i.ACLs, i.Quotas, credentials, i.Topics["table"].Configs}
	}
	if after := hooks.Node(c.Broker(c.via)).Image(); !reflect.DeepEqual(state(after), state(before)) {
		t.Errorf("got metadata %+v, want %+v", state(after), state(before))
	} else if after.Topics["tmp-1"] != nil {
		t.Error("an excluded topic was restored")
	}
	c.check(c.restore(backup.Selector{Point: c.createPoint().ID, Topic: "table"}, "second-generation"))
	c.wantRecords("second-generation", table)
}

func (c *backupCluster) submit(command metadata.Command) {
	c.t.Helper()
	c.check(hooks.Node(c.Broker(c.via)).SubmitAdminCommand(c.ctx, command))
	inprocess.AwaitMetadata(c.t, c.Cluster)
}

func TestRestoreShareGroup(t *testing.T) {
	bucket := newBucketURL(t)
	c := startBackupCluster(t, bucket, 1, troupetest.Topic("jobs", 1))
	c.submit(metadata.Command{AlterGroup: &metadata.AlterGroup{
		Group: "workers", Set: map[string]*string{"share.auto.offset.reset": new("earliest")},
	}})
	accept := func(want ...int64) {
		member := c.Client(kgo.ConsumeTopics("jobs"), kgo.ShareGroup("workers"))
		defer member.Close()
		var got []int64
		for len(got) < len(want) && c.ctx.Err() == nil {
			member.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) {
				got = append(got, r.Offset)
				r.Ack(kgo.AckAccept)
			})
		}
		if c.check(member.FlushAcks(c.ctx)); !slices.Equal(got, want) {
			t.Fatalf("got offsets %v, want %v", got, want)
		}
	}
	c.produce("jobs", 3)
	accept(0, 1, 2)
	c.produce("jobs", 2)
	p := c.createPoint()
	c.Close()
	c = startBackupCluster(t, bucket, 1)
	c.check(c.restore(backup.Selector{Point: p.ID}, ""))
	accept(3, 4)
}

// A share group that has not fetched has assigned partitions, but no share coordinator state.
func TestRestoreShareGroupWithoutOffsets(t *testing.T) {
	bucket := newBucketURL(t)
	c := startBackupCluster(t, bucket, 1, troupetest.Topic("jobs", 1))
	member := c.Client()
	heartbeat := kmsg.ShareGroupHeartbeatRequest{GroupID: "workers", MemberID: "m", SubscribedTopicNames: []string{"jobs"}}
	polltest.Until(t, "an assignment", func() bool {
		resp, err := heartbeat.RequestWith(c.ctx, member)
		c.check(err)
		heartbeat.MemberEpoch = resp.MemberEpoch
		return resp.Assignment != nil && len(resp.Assignment.TopicPartitions) > 0
	})
	p := c.createPoint()
	c.Close()
	c = startBackupCluster(t, bucket, 1)
	c.check(c.restore(backup.Selector{Point: p.ID}, ""))

	describe := kmsg.DescribeShareGroupOffsetsRequest{
		Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: "workers"}},
	}
	resp, err := describe.RequestWith(c.ctx, c.Client())
	c.check(err)
	c.check(kerr.ErrorForCode(resp.Groups[0].ErrorCode))
	if got := resp.Groups[0].Topics[0].Partitions[0]; got.ErrorCode != 0 || got.StartOffset != -1 {
		t.Fatalf("got start offset %d (%v), want -1", got.StartOffset, kerr.ErrorForCode(got.ErrorCode))
	}
	deleted, err := c.admin.DeleteGroup(c.ctx, "workers")
	c.check(err, deleted.Err)
}

func TestRestoreTieredTopicAdoptsSegments(t *testing.T) {
	bucket := newBucketURL(t)
	c := startBackupCluster(t, bucket, 1, troupetest.Setting("remote.log.manager.task.interval.ms", "50"))
	c.createTopic("history", "remote.storage.enable", "true", "local.retention.ms", "1", "segment.ms", "1")
	c.produce("history", 30)
	polltest.Until(c.t, "tiering", func() bool { return c.view("history").LocalStart() == 30 })
	c.submit(metadata.Command{AlterConfigs: &metadata.AlterConfigs{
		Topic: &hooks.Node(c.Broker(1)).Image().Topics["history"].ID, Replace: true,
		Set: map[string]*string{"remote.storage.enable": new("true"), "remote.log.copy.disable": new("true")},
	}})
	c.produce("history", 5)
	want, p := c.read("history"), c.createPoint()
	c.deleteTopic("history")

	target := startBackupCluster(t, bucket, 1)
	target.check(target.restore(backup.Selector{Point: p.ID}, ""))
	if v := target.view("history"); v.LocalStart() < 30 || !strings.HasPrefix(v.Remote()[0].Key, p.ClusterID) {
		t.Errorf("got local start %d and segments %v, want the source's segments", v.LocalStart(), v.Remote())
	}
	target.wantRecords("history", want)
}

func TestRestoreResumesAfterMissingObjectAndRestart(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	c := startBackupCluster(t, objstore.FileURL(dir), 1, troupetest.Topic("t", 1))
	for range 2 {
		c.produce("t", 5)
		c.createPoint()
	}
	segments, err := filepath.Glob(filepath.Join(dir, "*", "backup", "data", "*", "0", "*.seg"))
	if len(segments) != 2 {
		t.Fatalf("got segments %v (%v), want two", segments, err)
	}
	c.check(os.Rename(segments[1], segments[1]+".moved"))
	err = c.restore(backup.Selector{Topic: "t"}, "copy")
	if err == nil || !strings.Contains(err.Error(), filepath.Base(segments[1])) {
		t.Fatalf("got error %v, want the name of the missing object", err)
	}
	request := kmsg.NewPtrListOffsetsRequest()
	request.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: "copy", Partitions: []kmsg.ListOffsetsRequestTopicPartition{kmsg.NewListOffsetsRequestTopicPartition()},
	}}
	response, err := request.RequestWith(c.ctx, c.Client().SeedBrokers()[0])
	if c.check(err); !kerr.IsRetriable(kerr.ErrorForCode(response.Topics[0].Partitions[0].ErrorCode)) {
		t.Errorf("got %+v for an incomplete topic, want a retriable error", response.Topics)
	}
	c.Kill(1)
	c.Restart(1)
	c.check(os.Rename(segments[1]+".moved", segments[1]), c.restore(backup.Selector{Topic: "t"}, "copy"))
	c.wantRecords("copy", c.read("t"))
}

func TestContinuousBackupSurvivesOutageAndFailover(t *testing.T) {
	longtest.Require(t)
	dir := t.TempDir()
	c := startBackupCluster(t, objstore.FileURL(dir), 3, troupetest.Topic("t", 1),
		troupetest.Setting("backup.interval.ms", "1000"), troupetest.Setting("backup.retention.ms", "1"))
	status := func() clusterhealth.Cluster { return hooks.Node(c.Broker(c.via)).Health(c.ctx) }
	isFailing := func() bool {
		return slices.ContainsFunc(status().Problems, func(p clusterhealth.Problem) bool {
			return p.Kind == clusterhealth.BackupFailing
		})
	}
	enable := func(value string) {
		c.submit(metadata.Command{AlterConfigs: &metadata.AlterConfigs{
			Node: new(metadata.DefaultNode), Set: map[string]*string{"backup.enable": &value},
		}})
	}
	blocker := filepath.Join(dir, "holds") // A file in place of this directory fails every backup.
	c.check(os.WriteFile(blocker, nil, 0o600))
	enable("true")
	polltest.Until(c.t, "the failure to be reported", isFailing)
	c.produce("t", 5)
	c.check(os.Remove(blocker))
	polltest.Until(c.t, "recovery", func() bool { return !isFailing() })

	leader := -1
	polltest.Until(c.t, "a metadata leader", func() bool { leader = int(status().MetaLeader); return leader > 0 })
	c.Kill(leader)
	c.via = leader%3 + 1
	c.produce("t", 5)
	produced := c.Now().UnixMilli()
	polltest.Until(c.t, "all earlier points to expire", func() bool {
		points, err := c.service().List(c.ctx)
		return err == nil && len(points) > 0 && points[0].Time > produced
	})
	enable("false")
	c.Restart(leader)
	c.check(c.restore(backup.Selector{Topic: "t"}, "copy"))
	c.wantRecords("copy", c.read("t"))
}

func TestBackupReplacedBucketReceivesNoUploads(t *testing.T) {
	dir := t.TempDir()
	c := startBackupCluster(t, objstore.FileURL(dir), 1,
		troupetest.Setting("remote.log.manager.task.interval.ms", "50"))
	c.createTopic("t", "remote.storage.enable", "true", "local.retention.ms", "1", "segment.ms", "1")
	objects := filepath.Join(dir, c.createPoint().ClusterID)
	c.check(os.Rename(objects, objects+".unmounted"))
	c.produce("t", 5)
	for range 2 {
		polltest.Until(c.t, "both uploads to be rejected", func() bool {
			_, err := c.service().Create(c.ctx, backup.CreateRequest{}, new(backup.Tracker))
			if err == nil || len(c.view("t").Remote()) > 0 {
				t.Fatal("an upload to the empty bucket succeeded")
			}
			uploads := fmt.Sprint(hooks.Node(c.Broker(1)).Observe(c.ctx).Tiering.Partitions)
			return strings.Contains(err.Error(), "original bucket") && strings.Contains(uploads, "original bucket")
		})
		c.Stop(1)
		c.Restart(1)
	}
	want := c.read("t")
	c.check(os.RemoveAll(objects), os.Rename(objects+".unmounted", objects))
	polltest.Until(c.t, "tiering", func() bool { return c.view("t").LocalStart() == 5 })
	c.check(c.restore(backup.Selector{Point: c.createPoint().ID, Topic: "t"}, "copy"))
	c.wantRecords("copy", want)
}

func TestBackupBucketOfEarlierBuildIsLeftUnchanged(t *testing.T) {
	dir := t.TempDir()
	marker := filepath.Join(dir, "0123456789abcdefghijkl", "marker")
	if err := errors.Join(os.Mkdir(filepath.Dir(marker), 0o700),
		os.WriteFile(marker, []byte("Troupe uploads only while this object exists.\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	c := startBackupCluster(t, objstore.FileURL(dir), 1,
		troupetest.Setting("remote.log.manager.task.interval.ms", "20"))
	const want = "unsupported bucket format"
	c.createTopic("t", "remote.storage.enable", "true", "local.retention.ms", "1")
	c.produce("t", 1)
	polltest.Until(t, "the startup check and the upload to be rejected", func() bool {
		s := hooks.Node(c.Broker(1)).Observe(c.ctx).Tiering
		return strings.Contains(fmt.Sprint(s.BucketErr), want) && strings.Contains(fmt.Sprint(s.Partitions), want)
	})
	_, listErr := c.service().List(c.ctx)
	_, createErr := c.service().Create(c.ctx, backup.CreateRequest{}, new(backup.Tracker))
	_, verifyErr := c.service().Verify(c.ctx, backup.VerifyRequest{}, new(backup.Tracker))
	for _, err := range []error{listErr, createErr, verifyErr, c.restore(backup.Selector{Topic: "t"}, "copy")} {
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("error = %v, want %q", err, want)
		}
	}
	for _, d := range []string{dir, filepath.Dir(marker)} {
		if entries, err := os.ReadDir(d); len(entries) != 1 {
			t.Errorf("%s contains %v (%v)", d, entries, err)
		}
	}
}

func TestRestoreStopsAtFollowerWithoutDiskSpace(t *testing.T) {
	longtest.Require(t)
	c := startBackupCluster(t, newBucketURL(t), 3, troupetest.Topic("t", 1))
	c.produce("t", 5)
	c.createPoint()
	c.FillDisk(1) // The node cannot lead, and the other nodes form a majority.
	err := c.restore(backup.Selector{Topic: "t"}, "copy")
	if err == nil || !strings.Contains(err.Error(), "node 1 has 0 MiB of free disk space") {
		t.Fatalf("got error %v, want one that names the node without space", err)
	}
	c.RestoreDiskSpace(1)
	c.check(c.restore(backup.Selector{Topic: "t"}, "copy"))
	c.wantRecords("copy", c.read("t"))
}

// The disk of a node that is down cannot be checked, and could fill up when the node returns.
func TestRestoreWithNodeDownRequiresFlag(t *testing.T) {
	longtest.Require(t)
	c := startBackupCluster(t, newBucketURL(t), 3, troupetest.Topic("t", 1))
	c.produce("t", 5)
	c.createPoint()
	c.Stop(1)
	polltest.Until(t, "node 1 to be down", func() bool {
		return slices.ContainsFunc(hooks.Node(c.Broker(c.via)).Health(c.ctx).Problems,
			func(p clusterhealth.Problem) bool { return p.Kind == clusterhealth.NodeDown })
	})

	request := backup.RestoreRequest{Selector: backup.Selector{Topic: "t"}, NewName: "copy"}
	const want = "nodes [1], which are down"
	for _, request.DryRun = range []bool{true, false} {
		_, err := c.service().Restore(c.ctx, request, new(backup.Tracker))
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Fatalf("dry run %t: got error %v, want %q", request.DryRun, err, want)
		}
	}

	// Two nodes are up, but a replication factor of 2 is raised to 3.
	raised := request
	raised.DryRun = true
	raised.ReplicationFactor = 2
	if _, err := c.service().Restore(c.ctx, raised, new(backup.Tracker)); !strings.Contains(fmt.Sprint(err), want) {
		t.Fatalf("replication factor 2: got error %v, want %q", err, want)
	}

	request.AllowLaggingReplicas = true
	_, err := c.service().Restore(c.ctx, request, new(backup.Tracker))
	c.check(err)
	c.Restart(1)
	inprocess.AwaitMetadata(t, c.Cluster)
	c.wantRecords("copy", c.read("t"))
}

// Disabling tiering would delete the adopted segments, and the restore would then report success
// for an empty topic.
func TestBackupTieringCannotChangeDuringRestore(t *testing.T) {
	c := startBackupCluster(t, newBucketURL(t), 1)
	id := metadata.TopicID{1}
	c.submit(metadata.Command{CreateTopic: &metadata.CreateTopic{
		Name: "t", ID: id, Placement: [][]metadata.NodeID{{1}}, RestoredFrom: "point/topic",
		Configs: map[string]string{"remote.storage.enable": "true"},
	}})
	alter := func(configs ...kadm.AlterConfig) error {
		responses, err := c.admin.AlterTopicConfigs(c.ctx, configs, "t")
		c.check(err)
		return responses[0].Err
	}
	disable := []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("false")},
		{Name: "remote.log.delete.on.disable", Value: new("true")},
	}
	if err := alter(disable...); !errors.Is(err, kerr.InvalidConfig) {
		t.Fatalf("got error %v, want INVALID_CONFIG", err)
	}
	c.check(alter(kadm.AlterConfig{Name: "retention.ms", Value: new("-1")}))
	c.submit(metadata.Command{FinishRestore: &metadata.FinishRestore{Topics: []metadata.TopicID{id}}})
	c.check(alter(disable...))
}

func TestBackupLogsWarningIfNoTopicIsSelected(t *testing.T) {
	c := startBackupCluster(t, newBucketURL(t), 1, troupetest.Topic("t", 1),
		troupetest.Setting("backup.topics", "misspelled"))
	c.createPoint()
	if log := c.Log(1); !strings.Contains(log, "select no topic") {
		t.Errorf("the log has no warning:\n%s", log)
	}
}
