package e2e

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// waitSameValue waits until n and other report the same value for a partition metric.
func (pm *partitionMetrics) waitSameValue(n, other *cluster.Node, name string) {
	pm.t.Helper()
	polltest.Eventually(pm.t, fmt.Sprintf("%s at node %d", name, n.ID), func(ctx context.Context) error {
		if got, want := pm.value(n, name), pm.value(other, name); got != want {
			return fmt.Errorf("got %g, but node %d reports %g", got, other.ID, want)
		}
		return nil
	})
}

// nodesByLeaderCount sorts the nodes by ascending preferred leader count. Using this order for a
// new topic avoids a rebalance, which could move the monitored partition's leadership off node 1.
func (pm *partitionMetrics) nodesByLeaderCount(t *testing.T) []int32 {
	t.Helper()
	all, err := pm.c.Admin().ListTopicsWithInternal(polltest.Context(t))
	if err != nil {
		t.Fatal(err)
	}

	preferred := map[int32]int{}
	all.EachPartition(func(p kadm.PartitionDetail) { preferred[p.Replicas[0]]++ })
	return slices.SortedFunc(slices.Values([]int32{3, 2, 1}), func(a, b int32) int {
		return preferred[a] - preferred[b]
	})
}

// testStorageMetrics writes 4 MiB to a new topic, fetches the first and last records, and deletes
// the topic.
func (pm *partitionMetrics) testStorageMetrics(t *testing.T) {
	const sent, slack = 8 * 512 << 10, 128 << 10
	waitLiveBytes := func(n *cluster.Node, minBytes, maxBytes float64) {
		t.Helper()
		polltest.Eventually(t, "live bytes at node "+nodeLabel(n), func(ctx context.Context) error {
			m, err := n.Metrics(ctx)
			if err != nil {
				return err
			}
			if got := m.Value("troupe_storage_live_bytes"); got < minBytes || got > maxBytes {
				return fmt.Errorf("got %g, want from %g to %g", got, minBytes, maxBytes)
			}
			return nil
		})
	}

	pm.c.CreateTopicAt("stored", pm.nodesByLeaderCount(t))
	before := map[int32]cluster.Metrics{}
	for _, n := range pm.c.Nodes {
		before[n.ID] = pm.scrape(n)
	}

	cl := pm.c.Client(manualPartitioner(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range 8 {
		produce(t, cl, &kgo.Record{Topic: "stored", Value: make([]byte, 512<<10)})
	}

	for _, n := range pm.c.Nodes {
		baseline := before[n.ID].Value("troupe_storage_live_bytes")
		waitLiveBytes(n, baseline+sent, baseline+sent+slack)

		m := pm.scrape(n)
		if disk := m.Value("troupe_storage_disk_bytes"); disk < baseline+sent {
			t.Errorf("node %d uses %g bytes of its disk, want at least %g", n.ID, disk, baseline+sent)
		}
		checkMetricPositive(t, m, n, "troupe_storage_free_bytes")
	}
	pm.checkCacheMetrics(t, cl)

	// Deleting the topic returns the live bytes to their baseline.
	if _, err := pm.c.Admin().DeleteTopics(polltest.Context(t), "stored"); err != nil {
		t.Fatal(err)
	}
	for _, n := range pm.c.Nodes {
		baseline := before[n.ID].Value("troupe_storage_live_bytes")
		waitLiveBytes(n, baseline-slack, baseline+slack)
	}
}

// checkCacheMetrics verifies that the leader serves a new record from memory, and that all caches
// expire.
func (pm *partitionMetrics) checkCacheMetrics(t *testing.T, cl *kgo.Client) {
	t.Helper()
	const size = 512 << 10
	leader := pm.c.Leader("stored", 0)
	read := func(offset int64) (memory, store float64) {
		const name = "troupe_storage_reads_total"
		before := pm.scrape(leader)
		pm.fetchBatch(t, leader, "stored", offset, size)
		after := pm.scrape(leader)
		return after.Value(name, "source", "memory") - before.Value(name, "source", "memory"),
			after.Value(name, "source", "store") - before.Value(name, "source", "store")
	}

	memory, store := read(0)
	checkEqual(t, "reads of the first record from memory", memory, 0)
	checkEqual(t, "reads of the first record from the store", store, 1)

	// A record can expire from the cache before it is read, so each attempt produces another.
	polltest.Eventually(t, "a new record is read from the cache", func(context.Context) error {
		r := &kgo.Record{Topic: "stored", Value: make([]byte, size)}
		produce(t, cl, r)
		cached := pm.scrape(leader).Value("troupe_storage_cache_bytes")
		memory, store := read(r.Offset)

		switch {
		case cached < size || cached > 4*mib:
			return fmt.Errorf("got %g cached bytes, want from %d to %d", cached, size, 4*mib)
		case memory != 1:
			return fmt.Errorf("got %g reads from memory, want 1", memory)
		case store != 0:
			return fmt.Errorf("got %g reads from the store, want 0", store)
		}
		return nil
	})

	for _, n := range pm.c.Nodes {
		polltest.Eventually(t, "the cache of node "+nodeLabel(n)+" expires", func(context.Context) error {
			if got := pm.scrape(n).Value("troupe_storage_cache_bytes"); got >= size {
				return fmt.Errorf("got %g cached bytes, want less than %d", got, size)
			}
			return nil
		})
	}
}

// fetchBatch fetches one batch and requires at least size bytes.
func (pm *partitionMetrics) fetchBatch(t *testing.T, n *cluster.Node, topic string, offset int64, size int) {
	t.Helper()
	known, err := n.Topic(polltest.Context(t), topic)
	if err != nil {
		t.Fatal(err)
	}

	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = offset, 1
	reqTopic := kmsg.NewFetchRequestTopic()
	reqTopic.Topic, reqTopic.TopicID, reqTopic.Partitions = topic, known.TopicID, append(reqTopic.Partitions, p)
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes, req.Topics = 1, 1, append(req.Topics, reqTopic)
	resp, err := req.RequestWith(polltest.Context(t), n.Broker())
	if err != nil {
		t.Fatal(err)
	}

	got := resp.Topics[0].Partitions[0]
	if got.ErrorCode != 0 {
		t.Fatalf("fetch at offset %d: got error code %d, want 0", offset, got.ErrorCode)
	}
	if len(got.RecordBatches) < size {
		t.Fatalf("fetch at offset %d: got %d bytes, want at least %d", offset, len(got.RecordBatches), size)
	}
}

// testReassignmentMetrics replaces one of two replicas. This requires three configuration changes:
// add a learner, enter joint consensus and leave it.
func (pm *partitionMetrics) testReassignmentMetrics(t *testing.T) {
	at := pm.nodesByLeaderCount(t)
	pm.c.CreateTopicAt("moved", at[:2])
	leader, removed, added := pm.c.Node(at[0]), pm.c.Node(at[1]), pm.c.Node(at[2])
	m := newPartitionMetrics(t, pm.c, "moved")
	m.waitValue(leader, leaderStateValue, "troupe_raft_node_state", "node_id", nodeLabel(leader))
	checkEqual(t, "initial configuration changes", m.value(leader, "troupe_raft_config_changes_total"), 0)

	var req kadm.AlterPartitionAssignmentsReq
	req.Assign("moved", 0, []int32{leader.ID, added.ID})
	resp, err := pm.c.Admin().AlterPartitionAssignments(polltest.Context(t), req)
	if err = errors.Join(err, resp.Error()); err != nil {
		t.Fatal(err)
	}

	polltest.Eventually(t, "the replaced replica is removed", func(ctx context.Context) error {
		at, err := removed.Metrics(ctx)
		if err == nil && at.Has("troupe_raft_cluster_size", m.labels...) {
			err = fmt.Errorf("node %d still exports its metrics", removed.ID)
		}
		return err
	})

	// The learner has been promoted to follower.
	m.waitValue(added, followerStateValue, "troupe_raft_node_state", "node_id", nodeLabel(added))
	m.waitValue(leader, 3, "troupe_raft_config_changes_total")
	for _, n := range []*cluster.Node{leader, added} {
		m.waitValue(n, 2, "troupe_raft_cluster_size")
		m.waitValue(n, 2, "troupe_raft_quorum_size")
	}
	m.waitValue(leader, 2, "troupe_raft_isr_size")
}

// testRPCTimeoutMetrics creates a topic while the metadata leader is paused. This must count one
// call and one error for that node, and no error for the third node.
func (pm *partitionMetrics) testRPCTimeoutMetrics(t *testing.T) {
	paused := pm.c.Controller()
	caller, other := pm.c.Node(paused.ID%3+1), pm.c.Node((paused.ID+1)%3+1)
	before := pm.scrape(caller)

	paused.Pause()
	reqTopic := kmsg.NewCreateTopicsRequestTopic()
	reqTopic.Topic, reqTopic.NumPartitions, reqTopic.ReplicationFactor = "unanswered", 1, 2
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.Topics = 10_000, append(req.Topics, reqTopic)
	resp, err := req.RequestWith(polltest.Context(t), caller.Broker())
	if err != nil {
		t.Error(err)
	} else {
		checkEqual(t, "CreateTopics error", kerr.ErrorForCode(resp.Topics[0].ErrorCode), error(kerr.RequestTimedOut))
	}
	after := pm.scrape(caller)
	paused.Resume()

	increase := func(name string, target *cluster.Node) float64 {
		labels := []string{"rpc_type", "submit", "target_node", nodeLabel(target)}
		return after.Value(name, labels...) - before.Value(name, labels...)
	}
	checkEqual(t, "calls to the paused node", increase("troupe_raft_rpc_calls_total", paused), 1)
	checkEqual(t, "errors for the paused node", increase("troupe_raft_rpc_errors_total", paused), 1)
	checkEqual(t, "errors for the third node", increase("troupe_raft_rpc_errors_total", other), 0)

	pm.c.WaitReady()
	pm.c.WaitInSync(pm.topic)
}

// The default /metrics of a node with thousands of replicas stays small and quick.
func TestMetricsOfThreeThousandPartitions(t *testing.T) {
	if os.Getenv("E2E_LONG") == "" {
		t.Skip("9,000 replicas take minutes; E2E_LONG=1 runs it")
	}
	t.Run("one node", func(t *testing.T) { testScrapeAtScale(t, 1) })
	t.Run("three nodes", func(t *testing.T) { testScrapeAtScale(t, 3) })
}

// testScrapeAtScale creates 3,000 partitions replicated on every node and checks the size and
// latency of /metrics.
func testScrapeAtScale(t *testing.T, nodes int) {
	c := startCluster(t, nodes, cluster.NoVerify())
	skipUnlessTroupe(t, c)

	begin := time.Now()
	for i := range 30 {
		topic := fmt.Sprintf("many-%d", i)
		polltest.Eventually(t, topic+" is created", func(ctx context.Context) error {
			r, err := c.Admin().CreateTopic(ctx, 100, int16(nodes), nil, topic)
			// An earlier attempt may have succeeded after timing out.
			if err = errors.Join(err, r.Err); errors.Is(err, kerr.TopicAlreadyExists) {
				return nil
			}
			return err
		})
	}

	polltest.Within(t, 2*polltest.HangTimeout, "every partition has its leader and followers",
		func(ctx context.Context) error {
			leaders, followers := 0.0, 0.0
			for _, n := range c.Nodes {
				m, err := n.Metrics(ctx)
				if err != nil {
					return err
				}
				leaders += m.Value("troupe_raft_leader_count")
				followers += m.Value("troupe_raft_follower_count")
			}

			const raftGroups = 3001 // including the metadata Raft group
			if leaders != raftGroups {
				return fmt.Errorf("got %g leaders, want %d", leaders, raftGroups)
			}
			if want := raftGroups * float64(nodes-1); followers != want {
				return fmt.Errorf("got %g followers, want %g", followers, want)
			}
			return nil
		})
	t.Logf("3,000 partitions with %d replicas were led after %s", nodes, time.Since(begin))

	for _, n := range c.Nodes {
		fastest := time.Hour // Use the best of five to reduce noise from other processes.
		for range 5 {
			begin := time.Now()
			text, err := n.Get(polltest.Context(t), "/metrics")
			took := time.Since(begin)
			if err != nil {
				t.Fatal(err)
			}
			t.Logf("node %d: %d bytes in %s", n.ID, len(text), took)
			fastest = min(fastest, took)

			if len(text) > 5*mib {
				t.Errorf("node %d: /metrics is %d bytes, want at most 5 MiB", n.ID, len(text))
			}
		}
		if fastest > time.Second {
			t.Errorf("node %d: fastest scrape took %s, want at most 1s", n.ID, fastest)
		}
	}
}
