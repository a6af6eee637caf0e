package e2e

import (
	"context"
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testNodeMetrics produces and fetches one 64 KiB record, then checks the request, group commit,
// peer and process metrics.
func (pm *partitionMetrics) testNodeMetrics(t *testing.T) {
	const size = 64 << 10
	leader, follower := pm.c.Node(1), pm.c.Node(2)

	offset := int64(pm.value(leader, "troupe_partition_high_watermark"))
	pm.waitValue(leader, float64(offset), "troupe_produce_records_total")
	before, followerBefore := pm.scrape(leader), pm.scrape(follower)
	delta := func(name string, labels ...string) float64 {
		return pm.scrape(leader).Value(name, labels...) - before.Value(name, labels...)
	}

	cl := leader.Client(manualPartitioner(), kgo.ProducerBatchCompression(kgo.NoCompression()))
	produce(t, cl, &kgo.Record{Topic: pm.topic, Value: make([]byte, size)})
	pm.fetchBatch(t, leader, pm.topic, offset, size)

	pm.waitValue(leader, float64(offset+1), "troupe_produce_records_total")
	batch := delta("troupe_produce_bytes_total", pm.labels...)
	if batch < size || batch > size+200 {
		t.Errorf("got %g produced bytes, want from %d to %d", batch, size, size+200)
	}
	checkEqual(t, "bytes fetched", delta("troupe_fetch_bytes_total", pm.labels...), batch)
	for _, name := range []string{"troupe_request_bytes_total", "troupe_response_bytes_total"} {
		if n := delta(name); n < batch || n > 2*batch {
			t.Errorf("%s increased by %g, want from %g to %g", name, n, batch, 2*batch)
		}
	}

	stageCount := func(m cluster.Metrics, stage string) float64 {
		return float64(m.Count("troupe_produce_stage_duration_seconds", "stage", stage) -
			before.Count("troupe_produce_stage_duration_seconds", "stage", stage))
	}
	for _, stage := range []string{"check", "response", "request"} {
		pm.waitEqual(leader, "produce requests in the stage "+stage, func(m cluster.Metrics) (got, want float64) {
			return stageCount(m, stage), 1
		})
	}
	// Internal writes also pass through these stages.
	for _, stage := range []string{"queue", "stage", "wait", "sync", "replicate", "apply"} {
		if n := stageCount(pm.scrape(leader), stage); n < 1 {
			t.Errorf("got %g produce requests in the stage %s, want at least 1", n, stage)
		}
	}

	pm.checkGroupCommitMetrics(t, leader, before, batch)
	pm.checkPeerMetrics(t, follower, followerBefore, before, batch)
	checkEqual(t, "log start offset", pm.value(leader, "troupe_partition_log_start_offset"), 0)

	// The cluster is healthy and idle, and tracing is disabled.
	for _, n := range pm.c.Nodes {
		for _, name := range []string{"troupe_partitions_leaderless", "troupe_replicas_quarantined",
			"troupe_node_draining", "troupe_request_bytes_in_flight",
			"troupe_partition_requests_waiting", "troupe_spans_total", "troupe_spans_dropped_total"} {
			pm.waitEqual(n, name, func(m cluster.Metrics) (got, want float64) { return m.Value(name), 0 })
		}
		pm.checkProcessMetrics(t, n)
	}

	// The group of testGroupLagMetrics has committed offsets, but no members.
	polltest.Eventually(t, "the empty group is counted", func(context.Context) error {
		empty := 0.0
		for _, n := range pm.c.Nodes {
			empty += pm.scrape(n).Value("troupe_groups", "state", "Empty")
		}
		if empty != 1 {
			return fmt.Errorf("got %g empty groups, want 1", empty)
		}
		return nil
	})

	pm.checkConnectionMetrics(t, leader)
}

// checkMetricPositive reports an error unless a metric in m, a scrape of n, exceeds zero.
func checkMetricPositive(t *testing.T, m cluster.Metrics, n *cluster.Node, name string) {
	t.Helper()
	if got := m.Value(name); got <= 0 {
		t.Errorf("%s at node %d: got %g, want a positive value", name, n.ID, got)
	}
}

// waitEqual polls a node's metrics until evaluate returns equal values.
func (pm *partitionMetrics) waitEqual(
	n *cluster.Node, description string, evaluate func(cluster.Metrics) (got, want float64),
) {
	pm.t.Helper()
	polltest.Eventually(pm.t, fmt.Sprintf("%s at node %d", description, n.ID),
		func(ctx context.Context) error {
			m, err := n.Metrics(ctx)
			if err != nil {
				return err
			}
			if got, want := evaluate(m); got != want {
				return fmt.Errorf("got %g, want %g", got, want)
			}
			return nil
		})
}

// checkGroupCommitMetrics checks that a batch of the given size in bytes was written since
// baseline.
func (pm *partitionMetrics) checkGroupCommitMetrics(
	t *testing.T, n *cluster.Node, baseline cluster.Metrics, batch float64,
) {
	m := pm.scrape(n)
	groups, writes := m.Value("troupe_group_commit_batches_total"), m.Value("troupe_group_commit_batch_writes")
	if old := baseline.Value("troupe_group_commit_batches_total"); groups <= old {
		t.Errorf("got %g group commits, want more than the earlier %g", groups, old)
	}
	if synced := m.Count("troupe_group_commit_sync_duration_seconds"); float64(synced) < groups {
		t.Errorf("got %d sync samples, want at least one for each of %g group commits", synced, groups)
	}
	checkMetricPositive(t, m, n, "troupe_group_commit_sync_duration_seconds")

	if writes < groups-1 {
		t.Errorf("got %g writes in %g group commits, want at least %g", writes, groups, groups-1)
	}
	if waited := pm.scrape(n).Count("troupe_group_commit_wait_duration_seconds"); float64(waited) < writes {
		t.Errorf("got %d wait samples, want at least one for each of %g writes", waited, writes)
	}

	const batchBytes, maxOverhead = "troupe_group_commit_batch_bytes", 64 << 10
	if bytes := m.Value(batchBytes) - baseline.Value(batchBytes); bytes < batch || bytes > batch+maxOverhead {
		t.Errorf("group commits wrote %g bytes, want from %g to %g", bytes, batch, batch+maxOverhead)
	}

	for _, name := range []string{"troupe_group_commit_queue_writes", "troupe_group_commit_queue_bytes"} {
		pm.waitEqual(n, name, func(m cluster.Metrics) (got, want float64) { return m.Value(name), 0 })
	}
}

// checkPeerMetrics checks that follower n received the batch as bulk traffic since baseline, and no
// more than node 1 sent. before is an earlier sample from node 1. Deltas are compared because a
// node does not count responses sent before it knows its peers.
func (pm *partitionMetrics) checkPeerMetrics(
	t *testing.T, n *cluster.Node, baseline, before cluster.Metrics, batch float64,
) {
	for class, minimum := range map[string]float64{"control": 1, "bulk": batch} {
		from := []string{"peer", "1", "traffic_class", class}
		to := []string{"peer", nodeLabel(n), "traffic_class", class}
		for unit, minimum := range map[string]float64{"frames": 1, "bytes": minimum} {
			name := "troupe_peer_" + unit + "_received_total"
			var delta float64
			// Wait for the next heartbeat.
			polltest.Eventually(t, unit+" received for traffic class "+class,
				func(context.Context) error {
					delta = pm.scrape(n).Value(name, from...) - baseline.Value(name, from...)
					if delta < minimum {
						return fmt.Errorf("got %g, want at least %g", delta, minimum)
					}
					return nil
				})

			name = "troupe_peer_" + unit + "_sent_total"
			if sent := pm.scrape(pm.c.Node(1)).Value(name, to...) - before.Value(name, to...); sent < delta {
				t.Errorf("received %g %s for traffic class %s, but only %g were sent", delta, unit, class, sent)
			}
		}
	}
}

// checkProcessMetrics checks a node's process and cluster membership metrics.
func (pm *partitionMetrics) checkProcessMetrics(t *testing.T, n *cluster.Node) {
	pm.waitEqual(n, "metadata log index", func(m cluster.Metrics) (got, want float64) {
		return m.Value("troupe_metadata_index"), pm.scrape(pm.c.Controller()).Value("troupe_metadata_index")
	})

	m := pm.scrape(n)
	for name, value := range map[string]float64{
		"troupe_peer_up":     2,
		"troupe_nodes":       3,
		"troupe_node_joined": 1,
		"troupe_build_info":  1,
	} {
		checkEqual(t, fmt.Sprintf("%s at node %d", name, n.ID), m.Value(name), value)
	}
	checkEqual(t, "topics", m.Value("troupe_topics"), pm.scrape(pm.c.Node(1)).Value("troupe_topics"))

	for _, name := range []string{
		"process_cpu_time_seconds_total", "go_goroutine_count", "go_goroutines", "process_open_fds",
		"troupe_process_cpu_limit",
	} {
		checkMetricPositive(t, m, n, name)
	}

	checkMetricPositive(t, m, n, "go_memory_used_bytes")
	if used, limit := m.Value("go_memory_used_bytes"), m.Value("go_memory_limit_bytes"); used > limit {
		t.Errorf("node %d uses %g bytes of memory, want at most its limit of %g", n.ID, used, limit)
	}
}

// checkConnectionMetrics opens three connections and sends an invalid frame on one. Other clients
// may connect concurrently.
func (pm *partitionMetrics) checkConnectionMetrics(t *testing.T, n *cluster.Node) {
	before := pm.scrape(n)

	var last net.Conn
	for range 3 {
		c, err := net.Dial("tcp", n.Addr())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		last = c
	}
	if _, err := last.Write([]byte("GET / HTTP/1.1\r\n\r\n")); err != nil {
		t.Fatal(err)
	}

	polltest.Eventually(t, "connections are counted", func(ctx context.Context) error {
		m, err := n.Metrics(ctx)
		if err != nil {
			return err
		}

		total := m.Value("troupe_connections_accepted_total")
		accepted := total - before.Value("troupe_connections_accepted_total")
		rejected := m.Value("troupe_connection_errors_total") - before.Value("troupe_connection_errors_total")
		open := m.Value("troupe_connections")
		switch {
		case accepted < 3:
			return fmt.Errorf("got %g accepted connections, want at least 3", accepted)
		case rejected != 1:
			return fmt.Errorf("got %g connection errors, want 1", rejected)
		case open < 2 || open > total:
			return fmt.Errorf("got %g open connections, want from 2 to %g", open, total)
		}
		return nil
	})
}
