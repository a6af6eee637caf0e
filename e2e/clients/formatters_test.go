//go:build clients

package clients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// testFormatters checks that Kafka's formatters can decode Troupe's internal topics, which
// third-party tools also read.
func testFormatters(t *testing.T, c *cluster.Cluster) {
	j := newJVM(t, c)
	const topic = "formatted"
	c.CreateTopic(topic, 1, 3)
	writer := c.Client(kgo.TransactionalID("formatted-txn"), kgo.DefaultProduceTopic(topic))
	if err := writer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := writer.ProduceSync(t.Context(), kgo.StringRecord("a"), kgo.StringRecord("b")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := writer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	read := func(tool, group string, more ...string) {
		t.Helper()
		mustRun(t, j.toolCommand(tool, append([]string{
			"--topic", topic, "--group", group, "--max-messages", "2", "--timeout-ms", "60000",
		}, more...)...), "")
	}
	read(kafkaConsoleConsumer, "formatted-classic", "--from-beginning")
	read(kafkaConsoleConsumer,
		"formatted-consumer", "--from-beginning", "--command-property", "group.protocol=consumer")
	j.expectOutput(t, j.toolCommand(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name",
		"formatted-share", "--add-config", "share.auto.offset.reset=earliest"))
	read(kafkaConsoleShare, "formatted-share")

	j.checkFormatter(t, "__consumer_offsets", "OffsetsMessageFormatter",
		`"group":"formatted-classic","topic":"formatted","partition":0`,
		`"group":"formatted-consumer","topic":"formatted","partition":0`, `"offset":3`)
	j.checkFormatter(t, "__consumer_offsets", "GroupMetadataMessageFormatter", `"group":"formatted-classic"`,
		`"protocolType":"consumer"`)
	j.checkFormatter(t, "__transaction_state", "TransactionLogMessageFormatter", `"transactionalId":"formatted-txn"`,
		`"topic":"formatted","partitionIds":[0]`)
	j.checkFormatter(t, "__share_group_state", "group.share.ShareGroupStateMessageFormatter",
		`"groupId":"formatted-share"`, `"startOffset":`)
}

// checkFormatter checks that formatter recognizes every record in topic and prints all words.
func (j jvm) checkFormatter(t *testing.T, topic, formatter string, words ...string) {
	t.Helper()
	out := j.expectOutput(t,
		j.toolCommand(kafkaConsoleConsumer, "--topic", topic, "--from-beginning", "--timeout-ms", "10000",
			"--formatter", "org.apache.kafka.tools.consumer."+formatter), words...)
	if at := strings.Index(out, "unknown"); at >= 0 {
		t.Errorf("%s cannot decode a record in %s: %s", formatter, topic, out[max(0, at-300):min(len(out), at+50)])
	}
}
