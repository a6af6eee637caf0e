//go:build clients

package clients

import (
	"context"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TestReadReplicaWithKafkaTools checks that Kafka's tools can describe and reassign a topic with a
// read replica, and that the Java consumer fetches from that replica.
func TestReadReplicaWithKafkaTools(t *testing.T) {
	c := cluster.New(t, 4)
	for i, n := range c.Nodes {
		n.Args("--broker.rack=" + string(rune('a'+i)))
		n.Start()
	}
	c.WaitReady()
	j := newJVM(t, c)
	c.CreateTopicAt("read", []int32{1, 2, 3})
	j.produceRecords(t, "read", 100)
	runAdminCommand(t, c, "topic", "alter", "read", "--read-replicas", "1")
	waitForReadReplica(t, c, "read", 4)

	out := j.expectOutput(t, j.toolCommand(kafkaTopics, "--describe", "--topic", "read"),
		"PartitionCount: 1 ReplicationFactor: 4", "Partition: 0 Leader: 1")
	if replicas := regexp.MustCompile(`Replicas: (\S+) Isr: (\S+)`).FindStringSubmatch(out); replicas == nil ||
		replicas[1] != "1,2,3,4" || len(strings.Split(replicas[2], ",")) != 4 {
		t.Errorf("want the read replica listed last and in sync, got: %s", out)
	}
	for _, filter := range []string{
		"--under-replicated-partitions", "--under-min-isr-partitions", "--unavailable-partitions",
	} {
		if out := mustRun(t, j.toolCommand(kafkaTopics, "--describe", filter), ""); out != "" {
			t.Errorf("%s: %s", filter, out)
		}
	}

	// Swapping the first two replicas must preserve the read replica's role.
	file := writeReassignmentPlan(t, "read", []int32{2, 1, 3, 4})
	j.expectOutput(t, j.toolCommand(kafkaReassign, "--execute", "--reassignment-json-file", file),
		"Successfully started partition reassignment")
	polltest.Within(t, 120*time.Second, "the reassignment is complete", func(context.Context) error {
		out, err := runCommand(j.toolCommand(kafkaReassign, "--verify", "--reassignment-json-file", file), "")
		if err != nil || !strings.Contains(out, "Reassignment of partition read-0 is completed.") {
			return fmt.Errorf("%v: %s", err, out)
		}
		return nil
	})
	waitForReadReplica(t, c, "read", 4)

	c.Node(4).WaitCaughtUp("read")
	before := readCountsByNode(t, c)
	out = mustRun(t, j.toolCommand(kafkaConsoleConsumer,
		"--topic", "read", "--partition", "0", "--offset", "earliest", "--max-messages", "100", "--timeout-ms", "60000",
		"--command-property", "client.rack=d"), "")
	if got := strings.Count(out, "value "); got != 100 {
		t.Errorf("%d of 100 records were read", got)
	}
	after := readCountsByNode(t, c)
	t.Logf("reads by node: %v before, %v after", before, after)
	if after[3] == before[3] {
		t.Error("read replica did not serve the consumer in its rack")
	}
	if others := after[0] + after[1] + after[2] - before[0] - before[1] - before[2]; others > 0 {
		t.Errorf("%v reads were served in other racks", others)
	}
}

func runAdminCommand(t *testing.T, c *cluster.Cluster, args ...string) string {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	out, err := c.Node(2).RunAdminCommand(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// waitForReadReplica waits until the topic's only read replica is on nodeID and in sync.
func waitForReadReplica(t *testing.T, c *cluster.Cluster, topic string, nodeID int32) {
	t.Helper()
	polltest.Within(t, 60*time.Second, fmt.Sprintf("read replica on node %d", nodeID), func(context.Context) error {
		var all []adminapi.Replica
		if err := json.Unmarshal([]byte(runAdminCommand(t, c, "topic", "describe", topic, "--json")),
			&all); err != nil {
			return err
		}
		readers := slices.DeleteFunc(slices.Clone(all), func(r adminapi.Replica) bool { return r.Role != "reader" })
		if len(readers) != 1 || int32(readers[0].Node) != nodeID || !readers[0].InSync || readers[0].Pending {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

// readCountsByNode returns troupe_storage_reads_total for each node.
func readCountsByNode(t *testing.T, c *cluster.Cluster) (reads []float64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	for _, n := range c.Nodes {
		m, err := n.Metrics(ctx)
		if err != nil {
			t.Fatal(err)
		}
		reads = append(reads, m.Value("troupe_storage_reads_total"))
	}
	return reads
}
