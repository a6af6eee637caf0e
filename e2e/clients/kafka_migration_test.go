//go:build clients

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// kafkaMigration is a migration from Apache Kafka. The mirror uses SASL and the permissions in the migration guide.
type kafkaMigration struct {
	*testing.T
	from, to    *cluster.Cluster
	sourceFlags string
}

// startKafkaMigration starts both clusters. E2E_MIRROR_KAFKA selects another Kafka version, such as 3.9.1.
func startKafkaMigration(t *testing.T, nodes int) kafkaMigration {
	jars, err := cluster.KafkaJars(t.Context(), cmp.Or(os.Getenv("E2E_MIRROR_KAFKA"), mirroredKafka))
	if err != nil {
		t.Fatal(err)
	}
	kafka := cluster.Kafka{Jars: jars, Users: map[string]string{"mirror": "secret"}}
	m := kafkaMigration{T: t, to: cluster.Start(t, nodes)}
	m.from = cluster.Start(t, nodes, cluster.WithFlavor(kafka), cluster.NoVerify(),
		cluster.Set("authorizer.class.name", configdef.StandardAuthorizer), cluster.Set("super.users",
			"User:ANONYMOUS"),
		cluster.Set("sasl.enabled.mechanisms", "PLAIN"), cluster.Set("log.cleaner.backoff.ms", "200"),
		cluster.Set("offsets.topic.num.partitions", "3"), cluster.Set("transaction.state.log.num.partitions", "3"),
		cluster.Set("transaction.state.log.min.isr", fmt.Sprint((nodes+1)/2)))
	m.sourceFlags = " --source " + kafka.SASLAddr(m.from.Node(1)) +
		" --source-opt sasl.mechanism=PLAIN --source-opt user=mirror --source-opt pass=secret"
	for _, acl := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs),
		kadm.NewACLs().Groups("*").Clusters().Operations(kadm.OpDescribe),
	} {
		_, err := m.from.Admin().CreateACLs(t.Context(),
			acl.Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral))
		m.check(err)
	}
	return m
}

func (m kafkaMigration) check(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

// mirror repeats a `troupe mirror` command until it succeeds.
func (m kafkaMigration) mirror(line string) {
	m.Helper()
	n := m.to.Node(1)
	cluster.Eventually(m.T, 3*waitTimeout, line, func(context.Context) error {
		_, err := n.RunAdminCommand(m.Context(), strings.Fields("mirror "+line+" --brokers "+n.Addr())...)
		return err
	})
}

func (m kafkaMigration) cutOver() {
	m.Helper()
	m.mirror("promote old --dry-run")
	m.mirror("promote old --yes")
	m.mirror("verify old" + m.sourceFlags)
}

func offsetsOfAllPartitions(topic string, offset int64) kadm.Offsets {
	offsets := kadm.Offsets{}
	for p := range int32(partitions) {
		offsets.AddOffset(topic, p, offset, 0)
	}
	return offsets
}

// writeHistory creates plain, trimmed, transactional and compacted topics. The groups have read 10 of the 20 records in
// each partition of the plain topic.
func (m kafkaMigration) writeHistory(groups ...string) {
	ctx, admin := m.Context(), m.from.Admin()
	for _, topic := range []string{"plain", "trimmed", "transactional"} {
		m.from.CreateTopic(topic, partitions, int16(len(m.from.Nodes)))
		produceOrders(m.T, m.from, topic, 0, 20*partitions)
	}
	deleted, err := admin.DeleteRecords(ctx, offsetsOfAllPartitions("trimmed", 7))
	m.check(errors.Join(err, deleted.Error()))
	for _, group := range groups {
		cluster.Eventually(m.T, waitTimeout, "the offset commit", func(ctx context.Context) error {
			return admin.CommitAllOffsets(ctx, group, offsetsOfAllPartitions("plain", 10))
		})
	}
	_, err = admin.CreateTopic(ctx, 1, -1, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("100"), "min.cleanable.dirty.ratio": new("0.01"),
	}, "compacted")
	m.check(err)
	producer := m.from.Client(kgo.TransactionalID("history"))
	cluster.Eventually(m.T, 3*waitTimeout, "Kafka compacts the topic", func(context.Context) error {
		for _, outcome := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
			m.check(producer.BeginTransaction())
			m.check(producer.ProduceSync(ctx, &kgo.Record{Topic: "transactional"},
				&kgo.Record{Topic: "compacted", Key: []byte("tombstone")},
				&kgo.Record{Topic: "compacted", Key: []byte("k"), Value: fmt.Append(nil, outcome)}).FirstErr())
			m.check(producer.EndTransaction(ctx, outcome))
		}
		if readCommitted(m.T, m.from, "compacted", 1)[0].Offset <= 4 {
			return errors.New("the first committed transaction is still present")
		}
		return nil
	})
}

func TestKafkaMigration(t *testing.T) {
	m := startKafkaMigration(t, 1)
	m.writeHistory("billing")
	m.mirror("check --scan" + m.sourceFlags)
	m.mirror("create old" + m.sourceFlags)
	produceOrders(t, m.from, "trimmed", 0, 20*partitions)
	m.cutOver()
	for topic, n := range map[string]int{"plain": 20, "trimmed": 33, "transactional": 20} {
		got, want := readCommitted(t, m.to, topic, n*partitions), readCommitted(t, m.from, topic, n*partitions)
		if !reflect.DeepEqual(formatByPartition(got), formatByPartition(want)) {
			t.Errorf("%s: got %v, want %v", topic, formatByPartition(got), formatByPartition(want))
		}
	}
	committed, err := m.to.Admin().FetchOffsets(t.Context(), "billing")
	m.check(err)
	produceOrders(t, m.to, "plain", 0, 20*partitions)
	for p := range int32(partitions) {
		if at, end := committed["plain"][p].At, m.to.EndOffset("plain", p); at != 10 || end != 40 {
			t.Errorf("partition %d: committed offset %d and end offset %d, want 10 and 40", p, at, end)
		}
	}
}

// TestKafkaMigrationUnderLoad moves consumer groups and an exactly-once Streams application while a broker of each
// cluster is killed.
func TestKafkaMigrationUnderLoad(t *testing.T) {
	const lines, words, steps = 1600, 40, 4
	m := startKafkaMigration(t, 3)
	m.writeHistory("java", "librdkafka")
	m.from.CreateTopic("words.in", partitions, 3)
	m.from.CreateTopic("words.out", partitions, 3)
	produceStep := func(c *cluster.Cluster, step int) {
		produceNumbered(t, c, "words.in", lines/steps, func(i int) string {
			i += step * lines / steps
			return fmt.Sprintf("w%d w%d", i%words, (i/words)%words)
		})
	}
	count := func(c *cluster.Cluster) *clientProcess {
		return startClient(t, compileExactlyOnce(t, c)("words", "count", "words.in", "words.out", t.TempDir(),
			"classic"))
	}
	m.mirror("create old" + m.sourceFlags)
	app := count(m.from)
	for step, victim := range []*cluster.Node{m.from.Node(2), m.to.Node(2)} {
		produceStep(m.from, step)
		readCommitted(t, m.from, "words.out", 2*step*lines/steps+1)
		victim.Kill()
		produceOrders(t, m.from, "trimmed", 0, 1000)
		victim.Restart()
	}
	produceStep(m.from, 2)
	_ = app.cmd.Process.Kill() // The promotion waits until Kafka aborts its transaction and expires its session.
	<-app.done.Done()
	m.cutOver()
	count(m.to)
	produceStep(m.to, 3)
	checkWordCounts(t, m.to, "words.out", lines, words)

	remaining := fmt.Sprint(10 * partitions)
	for client, cmd := range map[string]*exec.Cmd{
		"java": newJVM(t, m.to).toolCommand(kafkaConsoleConsumer, "--topic", "plain", "--group", "java",
			"--from-beginning", "--max-messages", remaining),
		"librdkafka": exec.Command(requireTool(t, "kcat", "apt-get install kcat"), "-b", m.to.Seeds()[0], "-q",
			"-X", "auto.offset.reset=earliest", "-c", remaining, "-G", "librdkafka", "plain"),
	} {
		out := mustRun(t, cmd, "")
		for i := 10 * partitions; i < 20*partitions; i++ {
			if !strings.Contains(out, fmt.Sprintln("order", i)) {
				t.Fatalf("%s did not resume at its committed offsets:\n%s", client, out)
			}
		}
	}
}
