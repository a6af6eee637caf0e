//go:build clients

package clients

import (
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

func testFlinkIncrementing(t *testing.T, c *cluster.Cluster) { testFlink(t, c, "INCREMENTING") }
func testFlinkPooling(t *testing.T, c *cluster.Cluster)      { testFlink(t, c, "POOLING") }

// testFlink copies a topic with Flink's exactly-once sink and the given transaction naming
// strategy. The job fails twice and a node is killed.
func testFlink(t *testing.T, c *cluster.Cluster, naming string) {
	const records = 4000
	in, out := "flink.in."+naming, "flink.out."+naming
	j := newJVMFromPOM(t, "flink", c.Seeds())
	c.CreateTopic(in, partitions, 3)
	c.CreateTopic(out, partitions, 3)
	produceNumbered(t, c, in, records, strconv.Itoa)
	job := startClient(t, j.javaCommand(j.compileProgram("flink/Flink.java"), "Flink", j.brokers, in, out, naming,
		strconv.Itoa(records/4)))
	crashNodeAfterRecords(t, c, out, records/2)
	readCommitted(t, c, out, records)
	if <-job.done.Done(); job.cmd.ProcessState.ExitCode() != 0 {
		t.Errorf("Flink job failed: %s", job)
	}
	checkCopiedOnce(t, c, out, records)
}

// testSpring copies a topic with a Spring Kafka listener while a node is killed. Some input and
// output transactions abort.
func testSpring(t *testing.T, c *cluster.Cluster) {
	const records = 2000
	j := newJVMFromPOM(t, "spring", c.Seeds())
	c.CreateTopic("spring.in", partitions, 3)
	c.CreateTopic("spring.out", partitions, 3)
	startClient(t, j.javaCommand(j.compileProgram("spring/Spring.java"), "Spring", j.brokers,
		"spring.in", "spring.out", strconv.Itoa(records)))
	crashNodeAfterRecords(t, c, "spring.out", records/4)
	checkCopiedOnce(t, c, "spring.out", records)
}

// crashNodeAfterRecords kills node 2 once topic out has count committed records, and restarts it
// after count/2 more.
func crashNodeAfterRecords(t *testing.T, c *cluster.Cluster, out string, count int) {
	t.Helper()
	readCommitted(t, c, out, count)
	victim := c.Node(2)
	victim.Kill()
	readCommitted(t, c, out, count+count/2)
	victim.Restart()
}
