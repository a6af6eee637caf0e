//go:build clients

package clients

import (
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const kafkaCopier = "org.apache.kafka.tools.TransactionalMessageCopier"

// testMessageCopier runs the transactional copier from Kafka's system tests with random aborts
// while killing each node.
func testMessageCopier(t *testing.T, c *cluster.Cluster) {
	const records = 6000
	j := newJVM(t, c)
	c.CreateTopic("judged.in", partitions, 3)
	c.CreateTopic("judged.out", partitions, 3)
	produceNumbered(t, c, "judged.in", records, strconv.Itoa)
	var copiers []*clientProcess
	for p := range partitions {
		n := strconv.Itoa(p)
		copiers = append(copiers,
			startClient(t, j.javaCommand("", kafkaCopier, "--broker-list", j.brokers,
				"--input-topic", "judged.in", "--input-partition", n,
				"--output-topic", "judged.out", "--transactional-id", "copier-"+n,
				"--consumer-group", "judge", "--transaction-size", "20",
				"--transaction-timeout", "20000", "--enable-random-aborts")))
	}
	for id := range int32(3) {
		readCommitted(t, c, "judged.out", records/5*int(id+1))
		c.Node(id + 1).Kill()
		c.Node(id + 1).Restart()
	}
	checkCopiedOnce(t, c, "judged.out", records)
	for _, m := range copiers {
		if <-m.done.Done(); m.cmd.ProcessState.ExitCode() != 0 {
			t.Errorf("copier failed: %s", m)
		}
	}
}

// kafkaVersionFlavor starts Troupe nodes that advertise the API versions of a Kafka release.
type kafkaVersionFlavor struct {
	cluster.Troupe
	release string
}

// Command implements cluster.Flavor.
func (f kafkaVersionFlavor) Command(c *cluster.Cluster, n *cluster.Node) (*exec.Cmd, error) {
	cmd, err := f.Troupe.Command(c, n)
	if err == nil {
		cmd.Args = slices.Concat(cmd.Args[:1], []string{"dev", "node", "--as-version", f.release}, cmd.Args[2:])
	}
	return cmd, err
}

// TestMessageCopierTransactionsV1 runs the copier with the protocol before KIP-890, in which
// producers add partitions explicitly and reuse their epoch across transactions.
func TestMessageCopierTransactionsV1(t *testing.T) {
	c := cluster.Start(t, 3, cluster.WithFlavor(kafkaVersionFlavor{release: "3.9"}))
	testMessageCopier(t, c)
	for _, n := range c.Nodes {
		if all, err := n.Metrics(t.Context()); err == nil &&
			all.Has("troupe_requests_total", "api", "AddPartitionsToTxn", "error", "NONE") {
			return
		}
	}
	t.Error("no node handled a successful AddPartitionsToTxn request")
}
