//go:build clients

package clients

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// formatters has the programs that Kafka prints its internal topics with read what Troupe's
// coordinators write there: others read these topics, too.
func formatters(t *testing.T, c *cluster.Cluster) {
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
		run(t, j.tool(tool, append([]string{"--topic", topic, "--group", group, "--max-messages", "2", "--timeout-ms", "60000"}, more...)...), "")
	}
	read(kafkaConsoleConsumer, "formatted-classic", "--from-beginning")
	read(kafkaConsoleConsumer, "formatted-consumer", "--from-beginning", "--command-property", "group.protocol=consumer")
	j.says(t, j.tool(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name", "formatted-share", "--add-config", "share.auto.offset.reset=earliest"))
	read(kafkaConsoleShare, "formatted-share")

	j.formats(t, "__consumer_offsets", "OffsetsMessageFormatter",
		`"group":"formatted-classic","topic":"formatted","partition":0`, `"group":"formatted-consumer","topic":"formatted","partition":0`, `"offset":3`)
	j.formats(t, "__consumer_offsets", "GroupMetadataMessageFormatter", `"group":"formatted-classic"`, `"protocolType":"consumer"`)
	j.formats(t, "__transaction_state", "TransactionLogMessageFormatter", `"transactionalId":"formatted-txn"`, `"topic":"formatted","partitionIds":[0]`)
	j.formats(t, "__share_group_state", "group.share.ShareGroupStateMessageFormatter", `"groupId":"formatted-share"`, `"startOffset":`)
}

// formats has one of Kafka's formatters print an internal topic; it must know every record, and say
// some words.
func (j jvm) formats(t *testing.T, topic, formatter string, words ...string) {
	t.Helper()
	out := j.says(t, j.tool(kafkaConsoleConsumer, "--topic", topic, "--from-beginning", "--timeout-ms", "10000",
		"--formatter", "org.apache.kafka.tools.consumer."+formatter), words...)
	if at := strings.Index(out, "unknown"); at >= 0 {
		t.Errorf("%s does not know a record of %s: %s", formatter, topic, out[max(0, at-300):min(len(out), at+50)])
	}
}
