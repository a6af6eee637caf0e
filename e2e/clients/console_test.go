//go:build clients

package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Main classes of Kafka's command-line scripts.
const (
	kafkaTopics          = "org.apache.kafka.tools.TopicCommand"
	kafkaConsoleProducer = "org.apache.kafka.tools.ConsoleProducer"
	kafkaConsoleConsumer = "org.apache.kafka.tools.consumer.ConsoleConsumer"
	kafkaConsumerGroups  = "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand"
	kafkaConfigs         = "org.apache.kafka.tools.ConfigCommand"
	kafkaGetOffsets      = "org.apache.kafka.tools.GetOffsetShell"
	kafkaDeleteRecords   = "org.apache.kafka.tools.DeleteRecordsCommand"
	kafkaAPIVersions     = "org.apache.kafka.tools.BrokerApiVersionsCommand"
	kafkaCluster         = "org.apache.kafka.tools.ClusterTool"
)

// testConsoleClients runs the contract test with Kafka's console tools. See tools_test.go for
// administration tests.
func testConsoleClients(t *testing.T, c *cluster.Cluster) {
	j := newJVM(t, c)
	runContractTest(t, c, client{
		codecs: allCodecs,
		topics: func() *exec.Cmd { return j.toolCommand(kafkaTopics, "--list") },
		create: func(topic string) *exec.Cmd {
			return j.toolCommand(kafkaTopics, "--create", "--topic", topic,
				"--partitions", "3", "--replication-factor", "3")
		},
		produce: func(topic, codec string) *exec.Cmd {
			return j.toolCommand(kafkaConsoleProducer, "--topic", topic, "--compression-codec", codec,
				"--command-property", "acks=all", "--reader-property", "parse.key=true")
		},
		consume: func(topic, group string) *exec.Cmd {
			return j.toolCommand(kafkaConsoleConsumer, "--topic", topic, "--group", group,
				"--from-beginning", "--formatter-property", "print.partition=true",
				"--formatter-property", "print.offset=true", "--formatter-property", "print.key=true")
		},
	})
}

// toolCommand returns a command that runs a Kafka tool against the cluster.
func (j jvm) toolCommand(class string, args ...string) *exec.Cmd {
	return j.javaCommand("", class, append([]string{"--bootstrap-server", j.brokers}, args...)...)
}

// expectOutput runs cmd and checks that its output contains all words after collapsing whitespace.
// It returns the collapsed output.
func (j jvm) expectOutput(t *testing.T, cmd *exec.Cmd, words ...string) string {
	t.Helper()
	out := strings.Join(strings.Fields(mustRun(t, cmd, "")), " ")
	for _, w := range words {
		if !strings.Contains(out, w) {
			t.Errorf("%s\ngot output\n%s\nwant substring %q", strings.Join(cmd.Args[6:], " "), out, w)
		}
	}
	return out
}
