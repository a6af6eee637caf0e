//go:build clients

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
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

// writeHistory creates plain, trimmed, transactional and compacted topics.
func (m *kafkaMigration) writeHistory() {
	for _, topic := range []string{"plain", "trimmed", "transactional"} {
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
		if err == nil && readCommitted(m.T, m.from, "compacted", 1)[0].Offset <= 4 {
			return errors.New("the first committed transaction is still present")
		}
		return err
	})
}

// checkSameRecords compares the committed records of a topic independently of `troupe mirror
// verify`.
func (m *kafkaMigration) checkSameRecords(topic string, atLeast int) {
	m.eventually("consumers read the same records from "+topic, func(context.Context) error {
		want := readCommitted(m.T, m.from, topic, atLeast)
		got := readCommitted(m.T, m.to, topic, len(want))
		if atLeast = len(got); !reflect.DeepEqual(formatByPartition(got), formatByPartition(want)) {
			return fmt.Errorf("the %d records in Troupe differ from the %d in Kafka", len(got), len(want))
		}
		return nil
	})
}

func TestKafkaMigration(t *testing.T) {
	m := startKafkaMigration(t, 1)
	m.writeHistory()
	m.eventually("the offset commit", func(ctx context.Context) error {
		return m.from.Admin().CommitAllOffsets(ctx, "billing", offsetsOfAllPartitions("plain", 10))
	})
	m.createMirror()
	produceOrders(t, m.from, "trimmed", 0, 20*partitions)
	m.follow(5, 6, 7)
	m.checkSameRecords("trimmed", 33*partitions)
	m.checkSameRecords("transactional", 20*partitions)
	committed, err := m.to.Admin().FetchOffsets(t.Context(), "billing")
	m.check(err)
	produceOrders(t, m.to, "plain", 0, 20*partitions)
	for p := range int32(partitions) {
		if at, end := committed["plain"][p].At, m.to.EndOffset("plain", p); at != 10 || end != 40 {
			t.Errorf("partition %d: committed offset %d and end offset %d, want 10 and 40", p, at, end)
		}
	}
	m.finish()
}

// startLoad writes to all topics of writeHistory until stop is called.
func (m *kafkaMigration) startLoad() (stop func()) {
	running, cancel := context.WithCancel(m.Context())
	var writers sync.WaitGroup
	repeat := func(name string, write func(ctx context.Context, i int) error) {
		writers.Go(func() {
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
	}
	plain := m.appClient()
	repeat("writes of 100 records", func(ctx context.Context, i int) error {
		records := make([]*kgo.Record, 100)
		for j := range records {
			records[j] = kgo.KeyStringRecord(fmt.Sprint(j), fmt.Sprint("load ", i))
			records[j].Topic = []string{"plain", "trimmed"}[j%2]
		}
		return plain.ProduceSync(ctx, records...).FirstErr()
	})
	transactional := m.appClient(kgo.TransactionalID("load"))
	repeat("transactions", func(ctx context.Context, i int) error {
		err := writeTransaction(ctx, transactional, i%3 > 0)
		if err != nil {
			transactional.Close()
			transactional = m.appClient(kgo.TransactionalID("load"))
		}
		return err
	})
	stop = func() { cancel(); writers.Wait() }
	m.Cleanup(stop)
	return stop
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
		seeds, env = m.secured, []string{
			"SASL_MECHANISM=SCRAM-SHA-512", "SASL_USER=app", "SASL_PASSWORD=" + migrationPassword,
			"SASL_BY_TOKEN=false", "SSL_CA=" + m.path("old-ca.pem"),
		}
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
		args = append(args, regexp.MustCompile(`repartition\.purge[\w.=]+`).FindString(m.steps[4]),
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
