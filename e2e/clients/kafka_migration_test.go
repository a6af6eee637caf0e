//go:build clients

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

func offsetsOfAllPartitions(topic string, offset int64) kadm.Offsets {
	offsets := kadm.Offsets{}
	for p := range int32(partitions) {
		offsets.AddOffset(topic, p, offset, 0)
	}
	return offsets
}

func (m *kafkaMigration) trim(offset int64) {
	m.eventually("Kafka deletes records", func(ctx context.Context) error {
		deleted, err := m.from.Admin().DeleteRecords(ctx, offsetsOfAllPartitions("trimmed", offset))
		return errors.Join(err, deleted.Error())
	})
}

// writeTransaction writes to the transactional and compacted topics.
func writeTransaction(ctx context.Context, producer *kgo.Client, outcome kgo.TransactionEndTry) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	value := fmt.Append(nil, outcome)
	err := producer.ProduceSync(ctx, &kgo.Record{Topic: "transactional", Value: value},
		&kgo.Record{Topic: "compacted", Key: []byte("tombstone")},
		&kgo.Record{Topic: "compacted", Key: []byte("k"), Value: value}).FirstErr()
	if err != nil {
		return err
	}
	return producer.EndTransaction(ctx, outcome)
}

// writeHistory creates plain, trimmed, transactional and compacted topics, and a topic for the
// first stage.
func (m *kafkaMigration) writeHistory() {
	for _, topic := range []string{"plain", "trimmed", "transactional", "billing.payments"} {
		m.from.CreateTopic(topic, partitions, int16(len(m.from.Nodes)))
		produceOrders(m.T, m.from, topic, 0, 20*partitions)
	}
	m.trim(7)
	_, err := m.from.Admin().CreateTopic(m.Context(), 1, -1, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0.01"),
	}, "compacted")
	m.check(err)
	m.from.WaitInSync("compacted")
	m.eventually("Kafka compacts the topic", func(ctx context.Context) error {
		producer := m.appClient(kgo.TransactionalID("history"))
		defer producer.Close()
		err := errors.Join(writeTransaction(ctx, producer, kgo.TryAbort), writeTransaction(ctx, producer, kgo.TryCommit))
		if err == nil && m.readAll(m.from, "compacted")[0].Offset <= 4 {
			return errors.New("the first committed transaction is still present")
		}
		return err
	})
}

// bounds returns the log start and end offsets of a topic.
func (m *kafkaMigration) bounds(c *cluster.Cluster, topic string) (starts, ends kadm.ListedOffsets) {
	m.eventually("the offsets of "+topic, func(ctx context.Context) error {
		admin := kadm.NewClient(c.Client()) // The shared client caches the topics.
		defer admin.Close()
		var errStarts, errEnds error
		starts, errStarts = admin.ListStartOffsets(ctx, topic)
		ends, errEnds = admin.ListEndOffsets(ctx, topic)
		return errors.Join(errStarts, errEnds, starts.Error(), ends.Error())
	})
	return starts, ends
}

// readAll returns the committed records of an idle topic without empty partitions.
func (m *kafkaMigration) readAll(c *cluster.Cluster, topic string) (all []*kgo.Record) {
	_, ends := m.bounds(c, topic)
	reader := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords())
	defer reader.Close()
	ctx, cancel := context.WithTimeout(m.Context(), waitTimeout)
	defer cancel()
	for unread := ends[topic]; len(unread) > 0; {
		if ctx.Err() != nil {
			m.Fatalf("timed out before the end offsets %+v", unread)
		}
		for _, r := range reader.PollFetches(ctx).Records() {
			if !r.Attrs.IsControl() {
				all = append(all, r)
			}
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return all
}

// checkSameRecords compares the committed records of a topic independently of `troupe mirror
// verify`.
func (m *kafkaMigration) checkSameRecords(topic string, atLeast int) {
	want, got := m.readAll(m.from, topic), m.readAll(m.to, topic)
	if len(got) < atLeast || !reflect.DeepEqual(formatByPartition(got), formatByPartition(want)) {
		m.Errorf("%s: got %d records in Troupe and %d in Kafka, want at least %d equal records",
			topic, len(got), len(want), atLeast)
	}
}

func (m *kafkaMigration) commit(c *cluster.Cluster, group string, offsets kadm.Offsets) {
	m.eventually("the offset commit", func(ctx context.Context) error {
		return c.Admin().CommitAllOffsets(ctx, group, offsets)
	})
}

// migrateFirstStage moves the billing topics and checks that only those become writable.
func (m *kafkaMigration) migrateFirstStage() {
	m.commit(m.from, "billing", offsetsOfAllPartitions("billing.payments", 10))
	m.execute(m.section("Migrate in stages")[0])
	committed, err := m.to.Admin().FetchOffsets(m.Context(), "billing")
	m.check(err)
	produceOrders(m.T, m.to, "billing.payments", 20*partitions, 40*partitions)
	for p := range int32(partitions) {
		at, end := committed["billing.payments"][p].At, m.to.EndOffset("billing.payments", p)
		if at != 10 || end != 40 {
			m.Errorf("partition %d: committed offset %d and end offset %d, want 10 and 40", p, at, end)
		}
	}
	m.commit(m.to, "billing", offsetsOfAllPartitions("billing.payments", 30))
	err = m.to.Client().ProduceSync(m.Context(), &kgo.Record{Topic: "plain"}).FirstErr()
	if !errors.Is(err, kerr.PolicyViolation) {
		m.Errorf("write to a topic of the second stage: got %v, want POLICY_VIOLATION", err)
	}
}

// TestKafkaMigration migrates from one idle broker in two stages, and returns to it.
func TestKafkaMigration(t *testing.T) {
	m := startKafkaMigration(t, 1)
	m.writeHistory()
	m.commit(m.from, "idle", offsetsOfAllPartitions("transactional", 10))
	m.createMirror()
	m.migrateFirstStage()
	produceOrders(t, m.from, "trimmed", 0, 20*partitions)
	// Otherwise, the verification would wait for two sync intervals.
	m.eventually("the mirror copies the offsets", func(ctx context.Context) error {
		return checkMirroredOffsets(ctx, m.to, "idle", offsetsOfAllPartitions("transactional", 10))
	})
	m.follow(5, 6, 7)
	m.checkSameRecords("trimmed", 33*partitions)
	m.checkSameRecords("transactional", 20*partitions)
	m.finish()
	m.returnToKafka(m.execute)
}

// repeat calls write ten times per second until stop is called.
func (m *kafkaMigration) repeat(name string, write func(ctx context.Context, i int) error) (stop func()) {
	running, cancel := context.WithCancel(m.Context())
	var writer sync.WaitGroup
	writer.Go(func() {
		succeeded := 0
		for i, tick := 0, time.Tick(100*time.Millisecond); running.Err() == nil; i++ {
			ctx, cancel := context.WithTimeout(m.Context(), waitTimeout)
			if write(ctx, i) == nil { // Writes can fail while a broker is down.
				succeeded++
			}
			cancel()
			<-tick
		}
		if m.Logf("the load completed %d %s", succeeded, name); succeeded == 0 {
			m.Fail()
		}
	})
	stop = func() { cancel(); writer.Wait() }
	m.Cleanup(stop)
	return stop
}

// startProducer repeatedly distributes n records over topics in Kafka.
func (m *kafkaMigration) startProducer(n int, topics ...string) (stop func()) {
	producer := m.appClient()
	return m.repeat(fmt.Sprintf("writes of %d records", n), func(ctx context.Context, i int) error {
		records := make([]*kgo.Record, n)
		for j := range records {
			records[j] = kgo.KeyStringRecord(fmt.Sprint(i+j), fmt.Sprint("load ", i))
			records[j].Topic = topics[j%len(topics)]
		}
		return producer.ProduceSync(ctx, records...).FirstErr()
	})
}

// startLoad writes to the plain, trimmed, transactional and compacted topics until stop is called.
func (m *kafkaMigration) startLoad() (stop func()) {
	stopProducer := m.startProducer(100, "plain", "trimmed")
	transactional := m.appClient(kgo.TransactionalID("load"))
	stopTransactions := m.repeat("transactions", func(ctx context.Context, i int) error {
		err := writeTransaction(ctx, transactional, i%3 > 0)
		if err != nil {
			transactional.Close()
			transactional = m.appClient(kgo.TransactionalID("load"))
		}
		return err
	})
	return func() { stopProducer(); stopTransactions() }
}

// awaitLoad waits until the load has written to each of its topics again.
func (m *kafkaMigration) awaitLoad() {
	for _, topic := range []string{"plain", "trimmed", "transactional", "compacted"} {
		var first int64
		m.eventually("the load writes to "+topic, func(ctx context.Context) error {
			ends, err := m.from.Admin().ListEndOffsets(ctx, topic)
			if err = errors.Join(err, ends.Error()); err != nil {
				return err
			}
			var sum int64
			ends.Each(func(o kadm.ListedOffset) { sum += o.Offset })
			if first = cmp.Or(first, sum); sum <= first {
				return errors.New("no new records")
			}
			return nil
		})
	}
}

// startGroups starts a Java and a librdkafka consumer of the plain topic, and returns them by group
// ID.
func (m *kafkaMigration) startGroups(c *cluster.Cluster) map[string]*clientProcess {
	seeds, env := seedList(c.Seeds()), []string(nil)
	if c == m.from {
		seeds, env = m.secured, m.appEnv()
	}
	groups := make(map[string]*clientProcess)
	// Debian's kcat is too old for SCRAM authentication with Kafka 4.
	for id, cl := range map[string]client{"java": javaClient(m.T, seeds), "librdkafka": confluentClient(m.T, seeds)} {
		cmd := cl.consume("plain", id)
		cmd.Env = append(cmd.Environ(), env...)
		groups[id] = startClient(m.T, cmd)
	}
	return groups
}

// firstOffsets waits until a consumer has read from every partition, and returns the offsets at
// which it began.
func (m *kafkaMigration) firstOffsets(consumer *clientProcess) map[int32]int64 {
	first := make(map[int32]int64)
	m.eventually("the consumer reads all partitions", func(context.Context) error {
		for _, r := range slices.Backward(consumer.records()) {
			first[r.partition] = r.offset
		}
		if len(first) < partitions {
			return errors.New(consumer.String())
		}
		return nil
	})
	return first
}

// startWordCount starts the exactly-once Streams application without local state.
func (m *kafkaMigration) startWordCount(c *cluster.Cluster) *clientProcess {
	args := []string{"words", "count", "words.in", "words.out", m.TempDir(), "classic",
		"transaction.timeout.ms=30000", "consumer.session.timeout.ms=20000", "commit.interval.ms=1000"}
	if c == m.from {
		args = append(args,
			"bootstrap.servers="+strings.Join(m.secured, ","), "security.protocol=SASL_SSL", "ssl.truststore.type=PEM",
			"ssl.truststore.location="+m.path("old-ca.pem"), "sasl.mechanism=SCRAM-SHA-512",
			`sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="app" `+
				`password="`+migrationPassword+`";`)
	}
	app := startClient(m.T, compileExactlyOnce(m.T, c)(args...))
	m.Cleanup(func() {
		if m.Failed() {
			m.Log(app)
		}
	})
	return app
}

// TestKafkaMigrationUnderLoad moves consumer groups and an exactly-once Streams application while a
// broker of each cluster is killed.
func TestKafkaMigrationUnderLoad(t *testing.T) {
	const linesPerStep, words = 400, 40
	m, lines := startKafkaMigration(t, 3), 0
	m.writeHistory()
	m.from.CreateTopic("words.in", partitions, 3)
	m.from.CreateTopic("words.out", partitions, 3)
	produceLines := func(c *cluster.Cluster) {
		produceNumbered(t, c, "words.in", linesPerStep, func(i int) string {
			return fmt.Sprintf("w%d w%d", (lines+i)%words, (lines+i)/words%words)
		})
		lines += linesPerStep
	}
	app, groups := m.startWordCount(m.from), m.startGroups(m.from)
	produceLines(m.from)
	readCommitted(t, m.from, "words.out", 2*lines)
	for _, consumer := range groups {
		m.firstOffsets(consumer)
	}
	stopLoad := m.startLoad()

	m.createMirror()
	m.trim(15)
	for _, c := range []*cluster.Cluster{m.from, m.to} {
		victim := c.Leader("plain", 0)
		victim.Kill()
		produceLines(m.from)
		readCommitted(t, m.from, "words.out", 2*lines)
		m.awaitLoad()
		m.awaitLowLag()
		victim.Start()
		m.eventually("the broker restarts", victim.Ready)
		c.WaitInSync("plain")
	}
	m.awaitLowLag()
	m.follow(5)

	stopLoad()
	produceLines(m.from)
	_ = app.cmd.Process.Kill() // The promotion waits until Kafka aborts its transaction and expires its session.
	for _, consumer := range groups {
		consumer.stop()
	}
	produceOrders(t, m.from, "plain", 0, 20*partitions) // The groups must resume before the log end.
	m.follow(6, 7)

	m.startWordCount(m.to)
	for group, consumer := range m.startGroups(m.to) {
		committed, err := m.from.Admin().FetchOffsets(t.Context(), group)
		m.check(err)
		for p, first := range m.firstOffsets(consumer) {
			if want := committed["plain"][p].At; first != want || want <= 0 {
				t.Errorf("%s resumed partition %d at offset %d, but committed %d in Kafka", group, p, first, want)
			}
		}
	}
	produceLines(m.to)
	checkWordCounts(t, m.to, "words.out", lines, words)
	m.checkSameRecords("plain", 40*partitions)
	m.checkSameRecords("transactional", 20*partitions)
	m.finish()
}
