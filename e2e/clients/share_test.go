//go:build clients

package clients

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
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

// testConfluentShareGroup runs the worker of docs/guides/share-groups.md, which uses librdkafka's
// share consumer. It accepts one job, and releases another until the broker writes a dead letter.
func testConfluentShareGroup(t *testing.T, c *cluster.Cluster) {
	troupe := func(args ...string) string {
		t.Helper()
		out, err := c.Running()[0].Troupe(append(args, "--brokers", strings.Join(c.Seeds(), ","))...)
		if err != nil {
			t.Fatalf("troupe %v: %v\n%s", args, err, out)
		}
		return out
	}
	c.CreateTopic("jobs", 1, 3)
	c.CreateTopicWithConfig("dlq.jobs", 1, 3, map[string]*string{"errors.deadletterqueue.group.enable": new("true")})
	troupe("config", "alter", "group", "workers", "--set", "share.auto.offset.reset=earliest",
		"--set", "errors.deadletterqueue.topic.name=dlq.jobs", "--set", "errors.deadletterqueue.copy.record.enable=true")
	troupe("produce", "jobs", "broken", "resize-4")
	c.WaitMetadata()

	python := installVirtualenv(t, "confluent-kafka-python", requirePython(t), confluentPackage)
	program := strings.ReplaceAll(readGuideWorker(t), "127.0.0.1:9092", strings.Join(c.Seeds(), ","))
	worker := startClient(t, exec.Command(python, "-c", program))

	want := []string{
		"broken attempt 1", "broken attempt 2", "broken attempt 3", "broken attempt 4", "broken attempt 5",
		"resize-4 attempt 1",
	}
	polltest.Within(t, waitTimeout, "all deliveries and the dead letter", func(context.Context) error {
		if got := slices.Sorted(slices.Values(worker.nonRecordLines())); !slices.Equal(got, want) {
			return fmt.Errorf("got deliveries %q, want %q: %s", got, want, worker)
		}
		if end := c.EndOffset("dlq.jobs", 0); end == 0 {
			return fmt.Errorf("dlq.jobs is empty: %s", worker)
		}
		return nil
	})
	if got := troupe("consume", "dlq.jobs", "--num", "1"); got != "broken\n" {
		t.Errorf("got dead letter %q, want the job that the worker released", got)
	}
}

// readGuideWorker returns the Python program of the share group guide.
func readGuideWorker(t *testing.T) string {
	t.Helper()
	guide, err := os.ReadFile("../../docs/guides/share-groups.md")
	if err != nil {
		t.Fatal(err)
	}

	// The block is indented, because it belongs to a numbered step.
	unindented := strings.ReplaceAll(string(guide), "\n   ", "\n")
	found := regexp.MustCompile("(?s)```python\n(.*?)```").FindStringSubmatch(unindented)
	if found == nil {
		t.Fatal("share group guide has no Python block")
	}
	return found[1]
}
