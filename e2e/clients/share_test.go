//go:build clients

package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Main classes of Kafka's share group tools.
const (
	kafkaShareGroups   = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
	kafkaShareVerifier = "org.apache.kafka.tools.VerifiableShareConsumer"
	kafkaConsoleShare  = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
)

// testJavaShareGroup consumes a topic in a share group (KIP-932), resets the offsets and consumes
// it again. It then deletes the offsets and the group.
func testJavaShareGroup(t *testing.T, c *cluster.Cluster) {
	j := newJVM(t, c)
	const topic, group = "shared", "share-group"
	j.expectOutput(t,
		j.toolCommand(kafkaTopics, "--create", "--topic", topic, "--partitions", "5", "--replication-factor", "3"))
	c.WaitInSync(topic)
	j.fillPartitions(t, topic, 50)
	j.checkDeadLetters(t, topic)
	acceptAll := func(mode string, more ...string) {
		t.Helper()
		out := mustRun(t,
			j.toolCommand(kafkaShareVerifier, append([]string{
				"--topic", topic, "--group-id", group, "--max-messages", "250", "--acknowledgement-mode", mode,
			}, more...)...), "")
		if strings.Contains(out, `"success":false`) || !strings.Contains(out, `"success":true`) {
			t.Errorf("share consumer acknowledgements failed: %s", out)
		}
	}
	groups := func(args ...string) *exec.Cmd {
		return j.toolCommand(kafkaShareGroups, append(args, "--group", group)...)
	}
	acceptAll("sync", "--offset-reset-strategy", "earliest")
	j.expectOutput(t, groups("--describe"), "share-group shared 0 50 0", "share-group shared 4 50 0")
	j.expectOutput(t, groups("--reset-offsets", "--topic", topic, "--to-earliest", "--execute"),
		"share-group shared 0 0")
	acceptAll("async")
	j.expectOutput(t, groups("--delete-offsets", "--topic", topic), "shared Successful")
	if out := j.expectOutput(t, groups("--describe")); strings.Contains(out, "share-group shared") {
		t.Errorf("deleted offsets are still listed: %s", out)
	}
	j.expectOutput(t, groups("--delete"), "Deletion of requested share groups ('share-group') was successful.")
}

// checkDeadLetters rejects records with Kafka's share consumer and checks the dead-letter topic
// (KIP-1191).
func (j jvm) checkDeadLetters(t *testing.T, topic string) {
	t.Helper()
	const group, deadLetterTopic = "rejecting", "dlq.shared"
	j.expectOutput(t, j.toolCommand(kafkaTopics, "--create", "--topic", deadLetterTopic,
		"--partitions", "1", "--config", "errors.deadletterqueue.group.enable=true"))
	j.expectOutput(t,
		j.toolCommand(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name", group, "--add-config",
			"share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name="+deadLetterTopic+
				",errors.deadletterqueue.copy.record.enable=true"))
	mustRun(t, j.toolCommand(kafkaConsoleShare, "--topic", topic, "--group", group,
		"--reject", "--max-messages", "10", "--timeout-ms", "60000"), "")
	out := mustRun(t, j.toolCommand(kafkaConsoleConsumer, "--topic", deadLetterTopic,
		"--from-beginning", "--max-messages", "10", "--timeout-ms", "60000", "--formatter-property",
		"print.headers=true"), "")
	for _, want := range []string{
		"value ", "__dlq.errors.group:" + group, "__dlq.errors.topic:" + topic, "__dlq.errors.delivery.count:1",
	} {
		if n := strings.Count(out, want); n != 10 {
			t.Errorf("found %q in %d dead-letter records, want 10: %s", want, n, out)
		}
	}
}
