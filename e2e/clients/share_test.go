//go:build clients

package clients

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// Kafka's programs for share groups.
const (
	kafkaShareGroups   = "org.apache.kafka.tools.consumer.group.ShareGroupCommand"
	kafkaShareVerifier = "org.apache.kafka.tools.VerifiableShareConsumer"
	kafkaConsoleShare  = "org.apache.kafka.tools.consumer.ConsoleShareConsumer"
)

// javaShare has Kafka's share consumer (KIP-932) accept a topic, and again after kafka-share-groups
// has set its group back; then the tool deletes what is kept of the topic, and the group.
func javaShare(t *testing.T, c *cluster.Cluster) {
	j := newJVM(t, c)
	const topic, group = "shared", "share-group"
	j.expectOutput(t, j.toolCommand(kafkaTopics, "--create", "--topic", topic, "--partitions", "5", "--replication-factor", "3"))
	c.WaitInSync(topic)
	j.fill(t, topic, 50)
	j.rejects(t, topic)
	accepts := func(mode string, more ...string) {
		t.Helper()
		out := run(t, j.toolCommand(kafkaShareVerifier, append([]string{"--topic", topic, "--group-id", group, "--max-messages", "250", "--acknowledgement-mode", mode}, more...)...), "")
		if strings.Contains(out, `"success":false`) || !strings.Contains(out, `"success":true`) {
			t.Errorf("the share consumer says: %s", out)
		}
	}
	groups := func(args ...string) *exec.Cmd {
		return j.toolCommand(kafkaShareGroups, append(args, "--group", group)...)
	}
	accepts("sync", "--offset-reset-strategy", "earliest")
	j.expectOutput(t, groups("--describe"), "share-group shared 0 50 0", "share-group shared 4 50 0")
	j.expectOutput(t, groups("--reset-offsets", "--topic", topic, "--to-earliest", "--execute"), "share-group shared 0 0")
	accepts("async")
	j.expectOutput(t, groups("--delete-offsets", "--topic", topic), "shared Successful")
	if out := j.expectOutput(t, groups("--describe")); strings.Contains(out, "share-group shared") {
		t.Errorf("offsets that were deleted are there: %s", out)
	}
	j.expectOutput(t, groups("--delete"), "Deletion of requested share groups ('share-group') was successful.")
}

// rejects has Kafka's share consumer reject some records, of which dead letters are then read
// (KIP-1191).
func (j jvm) rejects(t *testing.T, topic string) {
	t.Helper()
	const group, letters = "rejecting", "dlq.shared"
	j.expectOutput(t, j.toolCommand(kafkaTopics, "--create", "--topic", letters, "--partitions", "1", "--config", "errors.deadletterqueue.group.enable=true"))
	j.expectOutput(t, j.toolCommand(kafkaConfigs, "--alter", "--entity-type", "groups", "--entity-name", group, "--add-config",
		"share.auto.offset.reset=earliest,errors.deadletterqueue.topic.name="+letters+",errors.deadletterqueue.copy.record.enable=true"))
	run(t, j.toolCommand(kafkaConsoleShare, "--topic", topic, "--group", group, "--reject", "--max-messages", "10", "--timeout-ms", "60000"), "")
	out := run(t, j.toolCommand(kafkaConsoleConsumer, "--topic", letters, "--from-beginning", "--max-messages", "10", "--timeout-ms", "60000", "--formatter-property", "print.headers=true"), "")
	for _, want := range []string{"value ", "__dlq.errors.group:" + group, "__dlq.errors.topic:" + topic, "__dlq.errors.delivery.count:1"} {
		if n := strings.Count(out, want); n != 10 {
			t.Errorf("%q is in %d dead letters, want 10: %s", want, n, out)
		}
	}
}
