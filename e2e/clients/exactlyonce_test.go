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

// exactly compiles the programs that work in transactions, and returns what starts them.
func exactly(t *testing.T, c *cluster.Cluster) func(args ...string) *exec.Cmd {
	t.Helper()
	j := newJVM(t, c)
	classes := j.compiled("java/ExactlyOnce.java")
	return func(args ...string) *exec.Cmd {
		return j.main(classes, "ExactlyOnce", append([]string{args[0], j.brokers}, args[1:]...)...)
	}
}

// javaTransactions copies a topic with the Java client, while one of its programs and a node are
// killed.
func javaTransactions(t *testing.T, c *cluster.Cluster) {
	const records = 3000
	start := exactly(t, c)
	c.CreateTopic("copied.in", partitions, 3)
	c.CreateTopic("copied.out", partitions, 3)
	write(t, c, "copied.in", records, strconv.Itoa)
	one := join(t, start("copy", "copied.in", "copied.out", "copiers", "copier-1"))
	join(t, start("copy", "copied.in", "copied.out", "copiers", "copier-2"))
	killBoth(t, c, "copied.out", records/10, one, func() *member {
		return join(t, start("copy", "copied.in", "copied.out", "copiers", "copier-1"))
	})
	copied(t, c, "copied.out", records)
}

// copied checks that a topic holds each of so many numbers once, and nothing else.
func copied(t *testing.T, c *cluster.Cluster, topic string, records int) {
	t.Helper()
	seen := map[string]int{}
	for _, r := range committed(t, c, topic, records) {
		seen[string(r.Value)]++
	}
	for i := range records {
		if n := seen[strconv.Itoa(i)]; n != 1 {
			t.Errorf("record %d was copied %d times", i, n)
		}
	}
	if len(seen) != records {
		t.Errorf("%d different records are there, not %d", len(seen), records)
	}
}

// streams counts words with Kafka Streams, while one of its programs and a node are killed. Of each
// word every number is told once, in order.
func streams(t *testing.T, c *cluster.Cluster) {
	const lines, words = 1500, 40
	start := exactly(t, c)
	c.CreateTopic("words.in", partitions, 3)
	c.CreateTopic("words.out", partitions, 3)
	write(t, c, "words.in", lines, func(i int) string { return fmt.Sprintf("w%d w%d", i%words, (i/words)%words) })
	count := func(name string) *member {
		return join(t, start("words", "word-count", "words.in", "words.out", filepath.Join(t.TempDir(), name), "classic"))
	}
	one := count("one")
	count("two")
	killBoth(t, c, "words.out", lines/10, one, func() *member { return count("three") })
	counted(t, c, "words.out", lines, words)
}

// counted checks that of each word every number is told once, in order.
func counted(t *testing.T, c *cluster.Cluster, out string, lines, words int) {
	t.Helper()
	last := map[string]int{}
	for _, r := range committed(t, c, out, 2*lines) {
		n, err := strconv.Atoi(string(r.Value))
		if err != nil || n != last[string(r.Key)]+1 {
			t.Errorf("partition %d offset %d: %s is counted %q after %d", r.Partition, r.Offset, r.Key, r.Value, last[string(r.Key)])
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
			t.Errorf("%s was there %d times, and counted %d times", word, n, last[word])
		}
	}
}

// write writes n numbered records.
func write(t *testing.T, c *cluster.Cluster, topic string, n int, value func(int) string) {
	t.Helper()
	var records []*kgo.Record
	for i := range n {
		records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i), Value: []byte(value(i))})
	}
	ctx, cancel := context.WithTimeout(context.Background(), settleWithin)
	defer cancel()
	if err := c.Client().ProduceSync(ctx, records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// killBoth kills a program when it has come some way, and then a node.
func killBoth(t *testing.T, c *cluster.Cluster, out string, some int, one *member, another func() *member) {
	t.Helper()
	committed(t, c, out, some)
	_ = one.cmd.Process.Kill()
	<-one.done.Done()
	another()
	committed(t, c, out, 2*some)
	victim := c.Node(2)
	victim.Kill()
	committed(t, c, out, 4*some)
	victim.Restart()
}

// committed reads a topic from its start until it has given at least n records of committed
// transactions, and for a while longer: there may be too many.
func committed(t *testing.T, c *cluster.Cluster, topic string, n int) (got []*kgo.Record) {
	t.Helper()
	reader := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	defer reader.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*settleWithin)
	defer cancel()
	for len(got) < n {
		got = append(got, reader.PollFetches(ctx).Records()...)
		if ctx.Err() != nil {
			t.Fatalf("%d of %d records of %s are committed", len(got), n, topic)
		}
	}
	more, done := context.WithTimeout(ctx, time.Second)
	defer done()
	return append(got, reader.PollFetches(more).Records()...)
}
