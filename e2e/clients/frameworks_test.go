//go:build clients

package clients

import (
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

func flinkIncrementing(t *testing.T, c *cluster.Cluster) { flink(t, c, "INCREMENTING") }
func flinkPooling(t *testing.T, c *cluster.Cluster)      { flink(t, c, "POOLING") }

// flink copies a topic with Flink's exactly-once sink, which names its transactions in one of two
// ways. The job fails twice, and a node is killed.
func flink(t *testing.T, c *cluster.Cluster, naming string) {
	const records = 4000
	in, out := "flink.in."+naming, "flink.out."+naming
	j := jvmWith(t, "flink", c.Seeds())
	c.CreateTopic(in, partitions, 3)
	c.CreateTopic(out, partitions, 3)
	write(t, c, in, records, strconv.Itoa)
	job := join(t, j.main(j.compiled("flink/Flink.java"), "Flink", j.brokers, in, out, naming, strconv.Itoa(records/4)))
	outlives(t, c, out, records/2)
	committed(t, c, out, records)
	if <-job.done.Done(); job.cmd.ProcessState.ExitCode() != 0 {
		t.Errorf("the job ended: %s", job)
	}
	copied(t, c, out, records)
}

// spring copies a topic with a listener of Spring Kafka, whose transactions fail now and then, as
// do those that write the topic. A node is killed.
func spring(t *testing.T, c *cluster.Cluster) {
	const records = 2000
	j := jvmWith(t, "spring", c.Seeds())
	c.CreateTopic("spring.in", partitions, 3)
	c.CreateTopic("spring.out", partitions, 3)
	join(t, j.main(j.compiled("spring/Spring.java"), "Spring", j.brokers, "spring.in", "spring.out", strconv.Itoa(records)))
	outlives(t, c, "spring.out", records/4)
	copied(t, c, "spring.out", records)
}

// outlives kills a node when some records have come, and restarts it when half as many more have.
func outlives(t *testing.T, c *cluster.Cluster, out string, some int) {
	t.Helper()
	committed(t, c, out, some)
	victim := c.Node(2)
	victim.Kill()
	committed(t, c, out, some+some/2)
	victim.Restart()
}
