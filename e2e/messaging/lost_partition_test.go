package messaging

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// lostNode is the node whose disk a lossCluster loses.
const lostNode = 3

// lossCluster has three nodes, each with the only replica of one partition of the internal topics.
type lossCluster struct{ *registrySite }

// startLossCluster also creates the topic t with one replica on the given node.
func startLossCluster(t *testing.T, node int, options ...troupetest.Option) lossCluster {
	options = append([]troupetest.Option{troupetest.Nodes(3)}, options...)
	for _, topic := range []string{"offsets.topic", "transaction.state.log"} {
		options = append(options,
			troupetest.Setting(topic+".replication.factor", "1"), troupetest.Setting(topic+".num.partitions", "3"))
	}
	c := lossCluster{startRegistrySite(t, options...)}

	conn := dialTxn(t, c.Address(1))
	conn.findCoordinators()
	markerCluster{Cluster: c.Cluster, t: t}.createTopicOn(conn, node)
	c.AwaitInSync(metadata.ConsumerOffsets, 1)
	c.AwaitInSync(metadata.TransactionState, 1)
	c.AwaitCaughtUp()
	return c
}

// keyOn returns a group or transactional ID whose coordinator is on the given node, and its partition.
func (c lossCluster) keyOn(topic, prefix string, node metadata.NodeID) (key string, partition int32) {
	c.t.Helper()
	partitions := c.node().Image().Topics[topic].Partitions
	for i := range 100 {
		key = prefix + strconv.Itoa(i)
		partition = coordination.PartitionOf(key, len(partitions))
		if partitions[partition].Replicas[0].Node == node {
			return key, partition
		}
	}
	c.t.Fatalf("node %d has no partition of %s", node, topic)
	return "", 0
}

// recover executes the recovery plan for the given nodes.
func (c lossCluster) recover(lost ...metadata.NodeID) {
	c.t.Helper()
	c.eventually("the partitions are recreated", func() error {
		plan, err := c.node().PlanRecovery(c.ctx, lost)
		if err != nil {
			return err
		}
		return errorOf(c.node().Recover(c.ctx, lost, plan.ID))
	})
}

func (c lossCluster) write(producer *kgo.Client, value string) *kgo.Record {
	c.t.Helper()
	r, err := producer.ProduceSync(c.ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).First()
	c.check(err)
	return r
}

// read returns the next n records. It fails after any error, such as a detected truncation.
func (c lossCluster) read(consumer *kgo.Client, n int) (records []*kgo.Record) {
	c.t.Helper()
	for len(records) < n {
		fetches := consumer.PollRecords(c.ctx, n-len(records))
		c.check(fetches.Err())
		records = append(records, fetches.Records()...)
	}
	return records
}

func (c lossCluster) wantValues(consumer *kgo.Client, want ...string) {
	c.t.Helper()
	for i, r := range c.read(consumer, len(want)) {
		if string(r.Value) != want[i] {
			c.t.Fatalf("consumed %q at offset %d, want %q", r.Value, r.Offset, want[i])
		}
	}
}

func (c lossCluster) commit(group string, offset int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, offset, -1)
	c.eventually("group "+group+" commits", func() error { return c.admin.CommitAllOffsets(c.ctx, group, offsets) })
}

func TestLostPartitionIsRecreatedWithoutSkippingRecords(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, lostNode)
	producer, running := c.Client(), c.Client(kgo.ConsumeTopics("t"))
	c.write(producer, "a")
	before := c.write(producer, "b")
	c.wantValues(running, "a", "b")
	epoch := func() int32 {
		ends, err := c.admin.ListEndOffsets(c.ctx, "t")
		c.check(err)
		return ends["t"][0].LeaderEpoch
	}
	oldEpoch := epoch()

	// A mirrored or restored log can have any offsets.
	idle, _ := c.keyOn(metadata.ConsumerOffsets, "idle", 1)
	ahead, _ := c.keyOn(metadata.ConsumerOffsets, "ahead", 2)
	orphaned, _ := c.keyOn(metadata.ConsumerOffsets, "orphaned", lostNode)
	c.commit(idle, before.Offset)
	c.commit(ahead, 3_000_000_000_001)
	c.commit(orphaned, 1)

	// Neither command recreates a partition. The recovery need not list the node again.
	c.Kill(lostNode)
	for _, command := range []metadata.Command{
		{DrainNode: &metadata.DrainNode{Node: lostNode}}, {ReplaceNode: &metadata.ReplaceNode{Node: lostNode}},
	} {
		c.eventually("the command commits", func() error { return c.node().SubmitAdminCommand(c.ctx, command) })
	}
	c.recover()

	c.write(producer, "c")
	c.write(producer, "d")
	c.wantValues(running, "c", "d")
	if got := epoch(); got <= oldEpoch {
		t.Errorf("got leader epoch %d, want more than %d", got, oldEpoch)
	}
	for _, group := range []string{idle, ahead} {
		c.wantValues(c.Client(kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd())), "c", "d")
	}
	c.commit(orphaned, 1)
	polltest.Until(t, "the decommission finishes", func() bool { return c.node().Image().Nodes[lostNode] == nil })
}

// Sarama resets a group to the end if its committed offset is below the log start.
func TestOffsetFetchSkipsLostLog(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, lostNode)
	group, _ := c.keyOn(metadata.ConsumerOffsets, "idle", 1)
	c.commit(group, 1)

	c.Kill(lostNode)
	c.recover(lostNode)
	inprocess.AwaitMetadata(t, c.Cluster)
	start := c.write(c.Client(), "new").Offset
	c.wantCommitted(group, start)

	// A member that has received nothing since the loss commits its old position again.
	c.commit(group, 2)
	c.wantCommitted(group, start)

	c.commit(group, start+1)
	c.wantCommitted(group, start+1)
}

// wantCommitted checks a group's offset in t-0, both by name and among all offsets of the group.
func (c lossCluster) wantCommitted(group string, want int64) {
	c.t.Helper()
	for _, topics := range [][]kmsg.OffsetFetchRequestTopic{nil, {{Topic: "t", Partitions: []int32{0}}}} {
		request := kmsg.NewPtrOffsetFetchRequest()
		request.Group = group
		request.Topics = topics

		response := dialTxn(c.t, c.Address(1)).roundTrip(request, 7).(*kmsg.OffsetFetchResponse)
		c.check(kerr.ErrorForCode(response.ErrorCode))

		if got := response.Topics[0].Partitions[0].Offset; got != want {
			c.t.Errorf("OffsetFetch for topics %v: got offset %d, want %d", topics, got, want)
		}
	}
}

// Kafka Streams restores a store until its position reaches the end offset, although the recreated
// changelog has no record that could advance it.
func TestFetchLeavesLostLogWithoutNewRecords(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, lostNode)
	c.Kill(lostNode)
	c.recover(lostNode)
	inprocess.AwaitMetadata(t, c.Cluster)

	recreated := c.node().Image().Partition("t", 0)
	start := recreated.FirstOffset
	conn := dialTxn(t, c.Address(int(recreated.Replicas[0].Node)))

	// fetch returns the position after one request.
	var sessionID int32
	fetch := func(version int16, isolation int8, sessionEpoch int32, offset int64) int64 {
		partition := kmsg.NewFetchRequestTopicPartition()
		partition.FetchOffset = offset
		partition.PartitionMaxBytes = 1 << 20
		request := kmsg.NewPtrFetchRequest()
		request.MinBytes = 1
		request.MaxWaitMillis = 10
		request.IsolationLevel = isolation
		request.SessionID = sessionID
		request.SessionEpoch = sessionEpoch
		request.Topics = []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}

		response := conn.roundTrip(request, version).(*kmsg.FetchResponse)
		c.check(kerr.ErrorForCode(response.ErrorCode))
		sessionID = response.SessionID
		if len(response.Topics) == 0 {
			return offset
		}

		result := response.Topics[0].Partitions[0]
		c.check(kerr.ErrorForCode(result.ErrorCode))
		if len(result.RecordBatches) == 0 {
			return offset
		}
		return batch.Batch(result.RecordBatches).NextOffset()
	}
	c.eventually("the partition has a leader", func() error {
		ends, err := c.admin.ListEndOffsets(c.ctx, "t")
		return errors.Join(err, ends.Error())
	})

	// The steps run in order, because the last ones share a session.
	const noSession, readCommitted = -1, 1
	for _, step := range []struct {
		name         string
		version      int16
		isolation    int8
		sessionEpoch int32
		offset, want int64
	}{
		{name: "read_uncommitted", version: 11, sessionEpoch: noSession, offset: 2, want: start},
		{name: "read_committed", version: 12, isolation: readCommitted, sessionEpoch: noSession, want: start},
		{name: "version of kafka-go", version: 10, sessionEpoch: noSession, offset: 2, want: 2},
		{name: "new session at the end", version: 12, sessionEpoch: 0, offset: start, want: start},
		{name: "unchanged session", version: 12, sessionEpoch: 1, offset: start, want: start},
		{name: "seek within a session", version: 12, sessionEpoch: 2, offset: 2, want: start},
		{name: "repeated seek", version: 12, sessionEpoch: 3, offset: 2, want: start},
	} {
		if got := fetch(step.version, step.isolation, step.sessionEpoch, step.offset); got != step.want {
			t.Errorf("%s: got position %d, want %d", step.name, got, step.want)
		}
	}
}

// writeCommitMarker writes the version 2 commit marker of x to one partition.
func (c *rawTxnClient) writeCommitMarker(x producerIdentity, topic string, partition int32) int16 {
	m := kmsg.NewWriteTxnMarkersRequestMarker()
	m.ProducerID, m.ProducerEpoch, m.Committed = x.producer, x.epoch+1, true
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: topic, Partitions: []int32{partition}}}
	r := kmsg.NewPtrWriteTxnMarkersRequest()
	r.Markers = append(r.Markers, m)
	return retryTransient(func() int16 {
		return c.roundTrip(r, 1).(*kmsg.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode
	})
}

func TestLostCoordinatorTransactionsFollowSurvivingMarkers(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, 1)
	survivor, doomed := dialTxn(t, c.Address(1)), dialTxn(t, c.Address(lostNode))
	must := func(code int16) {
		t.Helper()
		c.check(kerr.ErrorForCode(code))
	}

	// Each transaction writes one record to t-0, and commits an offset for a group of its own.
	type transaction struct {
		producerIdentity
		group          string
		groupPartition int32
	}
	begin := func(name string, coordinator *rawTxnClient, node metadata.NodeID) (x transaction) {
		id, _ := c.keyOn(metadata.TransactionState, name, node)
		x.producerIdentity = coordinator.newProducer(id)
		x.group, x.groupPartition = c.keyOn(metadata.ConsumerOffsets, name, 1)
		must(survivor.produce(x.producerIdentity, 12, 0))
		must(survivor.commitOffset(x.producerIdentity, 5, x.group, "", 0))
		return x
	}
	markedGroup := begin("marked-group", doomed, lostNode) // offset 0
	markedLog := begin("marked-log", doomed, lostNode)     // offset 1
	unmarked := begin("unmarked", doomed, lostNode)        // offset 2
	healthy := begin("healthy", survivor, 1)               // offset 3

	// In version 1, the commit marker of the previous transaction has the epoch of the open one.
	id, _ := c.keyOn(metadata.TransactionState, "v1", lostNode)
	group, _ := c.keyOn(metadata.ConsumerOffsets, "v1", 1)
	v1 := doomed.newProducer(id)
	must(doomed.addOffsets(v1, group))
	must(survivor.commitOffset(v1, 3, group, "", 0))
	must(doomed.endTxn(v1, 3, true))
	must(doomed.addPartitions(v1, "t", 0))
	must(survivor.produce(v1, 9, 0)) // offset 4

	must(survivor.writeCommitMarker(markedGroup.producerIdentity, metadata.ConsumerOffsets, markedGroup.groupPartition))
	must(survivor.writeCommitMarker(markedLog.producerIdentity, "t", 0))
	c.Kill(lostNode)
	c.recover(lostNode)

	must(survivor.endTxn(healthy.producerIdentity, 5, true))
	c.check(transact(c.ctx, newTxnProducer(c.Cluster, unmarked.id), "t", 1, "next", kgo.TryCommit))
	records := c.read(c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())), 4)
	got := fmt.Sprintf("%d %d %d %s", records[0].Offset, records[1].Offset, records[2].Offset, records[3].Value)
	if want := "0 1 3 next"; got != want {
		t.Errorf("got committed records %s, want %s", got, want)
	}

	for x, want := range map[transaction]bool{markedGroup: true, markedLog: true, unmarked: false} {
		// The client can still send its coordinator lookup to the killed node.
		var offsets kadm.OffsetResponses
		c.eventually("the offsets are fetched", func() (err error) {
			offsets, err = c.admin.FetchOffsets(kadm.RequireStable(c.ctx), x.group)
			return err
		})
		if _, committed := offsets.Lookup("t", 0); committed != want {
			t.Errorf("group %s: offset committed = %t, want %t", x.group, committed, want)
		}
	}
}

func TestLostPartitionRetainsTieredRecords(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	c := startLossCluster(t, lostNode, troupetest.Setting("object.store.url", "file://"+t.TempDir()),
		troupetest.Setting("remote.log.manager.task.interval.ms", "20"))
	c.check(errorOf(c.admin.AlterTopicConfigs(c.ctx, []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")},
		{Name: "local.retention.ms", Value: new("1")},
		{Name: "segment.bytes", Value: new("14")},
	}, "t")))
	inprocess.AwaitMetadata(t, c.Cluster)
	awaitUploads := func() {
		polltest.Until(t, "all records are only in the bucket", func() bool {
			leader := hooks.Node(c.Broker(c.LeaderOf("t", 0)))
			v := leader.Replica(leader.Image().Partition("t", 0).RaftGroup).View()
			return v.LocalStart() == v.HighWatermark
		})
	}

	// Each record becomes a segment, so the manifest has a page.
	producer, running := c.Client(), c.Client(kgo.ConsumeTopics("t"))
	var values []string
	for i := range 40 {
		values = append(values, strconv.Itoa(i))
		c.write(producer, values[i])
	}
	c.wantValues(running, values...)
	awaitUploads()
	lagging, _ := c.keyOn(metadata.ConsumerOffsets, "lagging", 1)
	c.commit(lagging, 10)

	c.Kill(lostNode)
	c.recover(lostNode)
	c.write(producer, "new")
	c.wantValues(running, "new")
	c.wantCommitted(lagging, 10) // Its unread records survived.

	awaitUploads()
	c.wantValues(c.Client(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted())),
		append(values, "new")...)
}

func TestLostSchemasRequireRestore(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	c := startLossCluster(t, 1, troupetest.Nodes(4), registrytest.Enable(),
		troupetest.Setting("object.store.url", "file://"+t.TempDir()))
	c.register("total", `"id":1,`)
	request := c.backUp()
	request.Topic = metadata.Schemas
	c.register("after_backup", `"id":2,`)

	c.loseSchemas(lostNode)
	c.register("early", "The registry lost its schemas")
	c.eventually("the schemas are restored", func() error { return c.restore(request) })
	c.check(c.expect(1, "GET /schemas/ids/1", "", "total"))
	c.registerAfterGap("new")
	lostID := c.schemaID("new")

	// The point does not record the IDs that were assigned after the first loss.
	c.loseSchemas(4)
	c.eventually("the schemas are restored again", func() error { return c.restore(request) })
	c.registerAfterGap("newer")
	if id := c.schemaID("newer"); id == lostID {
		t.Errorf("ID %d was assigned again after the second loss", id)
	}
}

// loseSchemas moves the only replica of _schemas to a node, kills the node and accepts the loss.
func (c lossCluster) loseSchemas(node metadata.NodeID) {
	c.t.Helper()
	polltest.Eventually(c.t, "_schemas has one replica", func(ctx context.Context) error {
		p := c.node().Image().Partition(metadata.Schemas, 0)
		if slices.Equal(p.Nodes(), []metadata.NodeID{node}) {
			return nil
		}
		err := c.node().SubmitAdminCommand(ctx, metadata.Command{AlterReplicas: &metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, Targets: []metadata.Target{{Node: node}}, TargetVoters: 1, Pin: true,
		}})
		return fmt.Errorf("replicas are on %v (error: %v)", p.Nodes(), err)
	})
	inprocess.AwaitMetadata(c.t, c.Cluster)

	c.Kill(int(node))
	c.recover(node)
	c.awaitSubjects("[]")
}

func (c lossCluster) schemaID(subject string) int {
	c.t.Helper()
	v, err := newRegistryClients(c.t, c.Cluster)[0].SchemaByVersion(c.ctx, subject, 1)
	c.check(err)
	return v.ID
}

func TestMirrorRetainsRecordsOfLostPartition(t *testing.T) {
	t.Parallel()
	c, standby := startLossCluster(t, lostNode), startRegistrySite(t)
	producer := c.Client()
	c.write(producer, "lost")
	standby.check(standby.node().Mirrors().Create(c.ctx, mirrorName, mirror.Definition{
		Source:  &metadata.MirrorSource{Brokers: c.Addresses()},
		Options: &metadata.MirrorOptions{Topics: "t", SyncIntervalMS: 100, FollowLogStart: true},
	}))
	standby.awaitCopy("t", 1, "")

	c.Kill(lostNode)
	c.recover(lostNode)
	c.write(producer, "new")

	standby.awaitCopy("t", 1, "only copy")
	c.wantValues(standby.Client(kgo.ConsumeTopics("t")), "lost")
}

// A version 1 producer retains its epoch and sequences from one transaction to the next.
func TestProducerContinuesAfterMarkerInRecreatedPartition(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, lostNode)
	must := func(code int16) {
		t.Helper()
		c.check(kerr.ErrorForCode(code))
	}
	id, _ := c.keyOn(metadata.TransactionState, "v1", 1)
	coordinator := dialTxn(t, c.Address(1))
	x := coordinator.newProducer(id)
	must(coordinator.addPartitions(x, "t", 0))
	must(dialTxn(t, c.Address(lostNode)).produce(x, 9, 0))

	c.Kill(lostNode)
	c.recover(lostNode)
	must(coordinator.endTxn(x, 3, true))

	leader := dialTxn(t, c.Address(int(c.node().Image().Partition("t", 0).Replicas[0].Node)))
	must(coordinator.addPartitions(x, "t", 0))
	must(leader.produce(x, 9, 1))
	c.wantError(kerr.ErrorForCode(leader.produce(x, 9, 3)), kerr.OutOfOrderSequenceNumber)
}

func TestMembersOfLostGroupAreToldToRejoin(t *testing.T) {
	t.Parallel()
	c := startLossCluster(t, 1)
	lostGroup, index := c.keyOn(metadata.ConsumerOffsets, "lost", lostNode)
	missingGroup, _ := c.keyOn(metadata.ConsumerOffsets, "missing", 1)
	c.Kill(lostNode)
	c.recover(lostNode)

	// errorCodes returns the responses to the requests of a member with epoch 5.
	errorCodes := func(node metadata.NodeID, group string) (codes [4]int16) {
		conn := dialTxn(t, c.Address(int(node)))
		consumer := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		consumer.Group, consumer.MemberID, consumer.MemberEpoch = group, "m", 5
		share := kmsg.NewPtrShareGroupHeartbeatRequest()
		share.GroupID, share.MemberID, share.MemberEpoch = group, "m", 5
		streams := kmsg.NewPtrStreamsGroupHeartbeatRequest()
		streams.Group, streams.MemberID, streams.MemberEpoch = group, "m", 5
		commit := kmsg.NewPtrOffsetCommitRequest()
		commit.Group, commit.MemberID, commit.Generation = group, "m", 5
		commit.Topics = []kmsg.OffsetCommitRequestTopic{
			{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
		}

		for i, send := range []func() int16{
			func() int16 { return conn.roundTrip(consumer, 1).(*kmsg.ConsumerGroupHeartbeatResponse).ErrorCode },
			func() int16 { return conn.roundTrip(share, 1).(*kmsg.ShareGroupHeartbeatResponse).ErrorCode },
			func() int16 { return conn.roundTrip(streams, 0).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode },
			func() int16 {
				return conn.roundTrip(commit, 9).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
			},
		} {
			codes[i] = retryTransient(send)
		}
		return codes
	}

	successor := c.node().Image().Partition(metadata.ConsumerOffsets, index).Replicas[0].Node
	for want, codes := range map[*kerr.Error][4]int16{
		kerr.UnknownMemberID: errorCodes(successor, lostGroup),
		kerr.GroupIDNotFound: errorCodes(1, missingGroup),
	} {
		if slices.ContainsFunc(codes[:], func(code int16) bool { return code != want.Code }) {
			t.Errorf("got error codes %v, want only %d (%s)", codes, want.Code, want.Message)
		}
	}
}
