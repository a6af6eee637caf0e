//go:build clients

package clients

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// compileExactlyOnce compiles ExactlyOnce.java and returns a function that builds its commands.
func compileExactlyOnce(t *testing.T, c *cluster.Cluster) func(args ...string) *exec.Cmd {
	t.Helper()
	j := newJVM(t, c)
	classes := j.compileProgram("java/ExactlyOnce.java")
	return func(args ...string) *exec.Cmd {
		return j.javaCommand(classes, "ExactlyOnce", append([]string{args[0], j.brokers}, args[1:]...)...)
	}
}

// testJavaTransactions copies a topic transactionally while a Java client and a node are killed.
func testJavaTransactions(t *testing.T, c *cluster.Cluster) {
	const records = 3000
	start := compileExactlyOnce(t, c)
	c.CreateTopic("copied.in", partitions, 3)
	c.CreateTopic("copied.out", partitions, 3)
	produceNumbered(t, c, "copied.in", records, strconv.Itoa)
	first := startClient(t, start("copy", "copied.in", "copied.out", "copiers", "copier-1"))
	startClient(t, start("copy", "copied.in", "copied.out", "copiers", "copier-2"))
	killClientAndNode(t, c, "copied.out", records/10, first, func() *clientProcess {
		return startClient(t, start("copy", "copied.in", "copied.out", "copiers", "copier-1"))
	})
	checkCopiedOnce(t, c, "copied.out", records)
}

// checkCopiedOnce checks that the topic contains exactly the numbers in [0, records), once each.
func checkCopiedOnce(t *testing.T, c *cluster.Cluster, topic string, records int) {
	t.Helper()
	seen := map[string]int{}
	for _, r := range readCommitted(t, c, topic, records) {
		seen[string(r.Value)]++
	}
	for i := range records {
		if n := seen[strconv.Itoa(i)]; n != 1 {
			t.Errorf("record %d was copied %d times", i, n)
		}
	}
	if len(seen) != records {
		t.Errorf("got %d distinct records, want %d", len(seen), records)
	}
}

// testStreams checks an exactly-once Kafka Streams word count while an instance and a node are
// killed.
func testStreams(t *testing.T, c *cluster.Cluster) {
	const lines, words = 1500, 40
	start := compileExactlyOnce(t, c)
	c.CreateTopic("words.in", partitions, 3)
	c.CreateTopic("words.out", partitions, 3)
	produceNumbered(t, c, "words.in", lines, func(i int) string {
		return fmt.Sprintf("w%d w%d", i%words, (i/words)%words)
	})
	count := func(name string) *clientProcess {
		return startClient(t,
			start("words", "word-count", "words.in", "words.out", filepath.Join(t.TempDir(), name), "classic"))
	}
	first := count("one")
	count("two")
	killClientAndNode(t, c, "words.out", lines/10, first, func() *clientProcess { return count("three") })
	checkWordCounts(t, c, "words.out", lines, words)
}

// checkWordCounts checks that each word's count increases by one per record and reaches the
// expected total.
func checkWordCounts(t *testing.T, c *cluster.Cluster, out string, lines, words int) {
	t.Helper()
	last := map[string]int{}
	for _, r := range readCommitted(t, c, out, 2*lines) {
		n, err := strconv.Atoi(string(r.Value))
		if err != nil || n != last[string(r.Key)]+1 {
			t.Errorf("partition %d offset %d: non-consecutive count for %s: got %q after %d",
				r.Partition, r.Offset, r.Key, r.Value, last[string(r.Key)])
		}
		last[string(r.Key)] = n
	}
	want := map[string]int{}
	for i := range lines {
		want[fmt.Sprintf("w%d", i%words)]++
		want[fmt.Sprintf("w%d", (i/words)%words)]++
	}
	for word, n := range want {
		if last[word] != n {
			t.Errorf("count of %s: want %d, got %d", word, n, last[word])
		}
	}
}

// produceNumbered produces n records with key i and value value(i).
func produceNumbered(t *testing.T, c *cluster.Cluster, topic string, n int, value func(int) string) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte(value(i))})
	}
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	if err := c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// killClientAndNode kills and replaces a client once topic out has step committed records. It kills
// node 2 at 2*step records and restarts it at 4*step.
func killClientAndNode(
	t *testing.T, c *cluster.Cluster, out string, step int, first *clientProcess,
	startReplacement func() *clientProcess,
) {
	t.Helper()
	readCommitted(t, c, out, step)
	_ = first.cmd.Process.Kill()
	<-first.done.Done()
	startReplacement()
	readCommitted(t, c, out, 2*step)
	victim := c.Node(2)
	victim.Kill()
	readCommitted(t, c, out, 4*step)
	victim.Restart()
}

// readCommitted reads at least n committed records from the start of topic, then polls once more to
// detect extra records.
func readCommitted(t *testing.T, c *cluster.Cluster, topic string, n int) (got []*kgo.Record) {
	t.Helper()
	reader := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*waitTimeout)
	defer cancel()
	for len(got) < n {
		got = append(got, reader.PollFetches(ctx).Records()...)
		if ctx.Err() != nil {
			t.Fatalf("timed out after reading %d of %d committed records from %s", len(got), n, topic)
		}
	}
	more, done := context.WithTimeout(ctx, time.Second)
	defer done()
	return append(got, reader.PollFetches(more).Records()...)
}
