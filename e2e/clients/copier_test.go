//go:build clients

package clients

import (
	"bytes"
	"os/exec"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const kafkaCopier = "org.apache.kafka.tools.TransactionalMessageCopier"

// messageCopier is the program by which Kafka's own system tests judge transactions: it copies a
// partition and aborts at random, while nodes are killed.
func messageCopier(t *testing.T, c *cluster.Cluster) {
	const records = 6000
	j := newJVM(t, c)
	c.CreateTopic("judged.in", partitions, 3)
	c.CreateTopic("judged.out", partitions, 3)
	write(t, c, "judged.in", records, strconv.Itoa)
	var copiers []*member
	for p := range partitions {
		n := strconv.Itoa(p)
		copiers = append(copiers, join(t, j.main("", kafkaCopier, "--broker-list", j.brokers, "--input-topic", "judged.in", "--input-partition", n,
			"--output-topic", "judged.out", "--transactional-id", "copier-"+n, "--consumer-group", "judge", "--transaction-size", "20",
			"--transaction-timeout", "20000", "--enable-random-aborts")))
	}
	for id := range int32(3) {
		committed(t, c, "judged.out", records/5*int(id+1))
		c.Node(id + 1).Kill()
		c.Node(id + 1).Restart()
	}
	copied(t, c, "judged.out", records)
	for _, m := range copiers {
		if <-m.done.Done(); m.cmd.ProcessState.ExitCode() != 0 {
			t.Errorf("a copier ended: %s", m)
		}
	}
}

// passing are nodes that pass for those of a release of Kafka.
type passing struct {
	cluster.Troupe
	release string
}

// Command implements cluster.Flavor.
func (p passing) Command(c *cluster.Cluster, n *cluster.Node) (*exec.Cmd, error) {
	cmd, err := p.Troupe.Command(c, n)
	if err == nil {
		cmd.Args = slices.Concat(cmd.Args[:1], []string{"dev", "node", "--as-version", p.release}, cmd.Args[2:])
	}
	return cmd, err
}

// TestMessageCopierOfOlderTransactions is messageCopier where producers themselves add partitions
// to their transactions, and keep their epoch from one to the next (before KIP-890).
func TestMessageCopierOfOlderTransactions(t *testing.T) {
	c := cluster.Start(t, 3, cluster.WithFlavor(passing{release: "3.9"}))
	messageCopier(t, c)
	for _, n := range c.Nodes {
		if all, err := n.Get(t.Context(), "/metrics"); err == nil && bytes.Contains(all, []byte(`{api="AddPartitionsToTxn",error="NONE"}`)) {
			return
		}
	}
	t.Error("no producer has added a partition to its transaction")
}
