//go:build clients

package clients

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// TestKafkaMigrationInStages migrates from three brokers under load and active retention, compares
// the records that six clients read from both clusters, and returns to Kafka.
func TestKafkaMigrationInStages(t *testing.T) {
	m := startKafkaMigration(t, 3)
	m.writeHistory()
	m.from.CreateTopic("billing.invoices", partitions, 3)
	m.alterInKafka("billing.invoices trimmed --set retention.ms=8000 --set segment.ms=1000")
	m.commit(m.from, "idle", offsetsOfAllPartitions("transactional", 10))
	stopBilling, stopLoad := m.startProducer(5, "billing.invoices"), m.startLoad()
	m.writeSparseTopic()
	m.awaitRetention(m.from, "billing.invoices")

	m.createMirror()
	m.follow(5)
	m.awaitRetention(m.to, "billing.invoices")
	m.alterInKafka("billing.invoices --set retention.ms=-1") // The clients compare the remaining records.
	stopBilling()
	produceOrders(t, m.from, "billing.invoices", 0, partitions)
	m.migrateFirstStage()

	m.awaitLoad()
	m.awaitLowLag()
	m.awaitRetention(m.to, "trimmed") // Its retention remains active during the promotion.
	stopLoad()
	m.readAll(m.from, "transactional") // waits for the last marker
	// kafka-go delivers markers, so only a final plain record shows that it has read a partition.
	produceOrders(t, m.from, "transactional", 0, partitions)
	produceOrders(t, m.from, "sparse", 0, partitions)
	m.follow(6, 7)
	m.checkSameRecords("plain", 40*partitions)
	m.finish()

	m.compareClients("billing.invoices", "transactional", "sparse")
	m.returnToKafka(m.runScriptWithFaults)
}

func (m *kafkaMigration) alterInKafka(args string) {
	m.check(m.shell("troupe topic alter --yes --profile old-admin " + args))
}

// awaitRetention waits until the log start of each partition advances.
func (m *kafkaMigration) awaitRetention(c *cluster.Cluster, topic string) {
	before, _ := m.bounds(c, topic)
	m.eventually("retention deletes records of "+topic, func(ctx context.Context) error {
		starts, err := c.Admin().ListStartOffsets(ctx, topic)
		for p, start := range before[topic] {
			if starts[topic][p].Offset <= start.Offset {
				return errors.Join(err, fmt.Errorf("partition %d still starts at %d", p, start.Offset))
			}
		}
		return err
	})
}

// writeSparseTopic creates a compacted topic with gaps before, within and between its batches.
// Partition 0 contains committed and aborted transactions. Compaction is then suspended, so that both
// clusters retain the same records.
func (m *kafkaMigration) writeSparseTopic() {
	m.from.CreateTopic("sparse", partitions, 3)
	manual := kgo.RecordPartitioner(kgo.ManualPartitioner())
	plain, transactional := m.appClient(manual), m.appClient(manual, kgo.TransactionalID("sparse"))
	write := func(outcome kgo.TransactionEndTry, keys ...string) {
		m.check(transactional.BeginTransaction())
		for p, producer := range [partitions]*kgo.Client{transactional, plain, plain} {
			var batch []*kgo.Record
			for _, key := range keys {
				r := &kgo.Record{Topic: "sparse", Partition: int32(p), Key: []byte(key)}
				if key != "tombstone" {
					r.Value = fmt.Append(nil, key, " ", outcome)
				}
				batch = append(batch, r)
			}
			m.check(producer.ProduceSync(m.Context(), batch...).FirstErr())
		}
		m.check(transactional.EndTransaction(m.Context(), outcome))
	}
	for i := range 4 {
		write(kgo.TryCommit, "superseded")
		write(kgo.TryAbort, "superseded", "superseded")
		write(kgo.TryCommit, "superseded", fmt.Sprint("a", i), "superseded", fmt.Sprint("b", i), "tombstone")
	}
	write(kgo.TryCommit, "last", "superseded")
	m.alterInKafka("sparse --set cleanup.policy=compact --set segment.ms=1000 --set min.cleanable.dirty.ratio=0.01")
	written := 0
	m.eventually("Kafka compacts all partitions", func(context.Context) error {
		written++
		write(kgo.TryCommit, fmt.Sprint("roll", written)) // Only a write closes the active segment.
		superseded := slices.DeleteFunc(m.readAll(m.from, "sparse"), func(r *kgo.Record) bool {
			return string(r.Key) != "superseded"
		})
		if len(superseded) > partitions {
			return fmt.Errorf("%d records of one key remain", len(superseded))
		}
		return nil
	})
	m.alterInKafka("sparse --set min.compaction.lag.ms=86400000")
}

// compareClients checks that each client reads the same records from both clusters. librdkafka and
// KafkaJS default to read_committed, and the other clients also receive aborted records.
func (m *kafkaMigration) compareClients(topics ...string) {
	committed := make(map[string][]*kgo.Record)
	for _, topic := range topics {
		m.checkSameRecords(topic, partitions)
		committed[topic] = m.readAll(m.from, topic)
	}
	for name, cl := range map[string]client{
		"java": javaClient(m.T, m.to), "librdkafka": confluentClient(m.T, m.to), "franz-go": franzClient(m.T, m.to),
		"sarama": saramaClient(m.T, m.to), "kafka-go": buildGoClient(m.T, m.to, "kafka-go"),
		"kafkajs": kafkaJSClient(m.T, m.to),
	} {
		kafka := m.secured[0]
		if name == "kafka-go" { // Its driver does not authenticate.
			kafka = m.from.Seeds()[0]
		}
		var running sync.WaitGroup
		for _, topic := range topics {
			group := name + "-" + topic
			source := cl.command("consume", kafka, topic, "source-"+group)
			source.Env = append(source.Environ(), m.appEnv()...)
			running.Go(func() {
				m.Run(group, func(t *testing.T) {
					compareConsumers(t, source, cl.consume(topic, group), committed[topic])
				})
			})
		}
		running.Wait()
	}
}

func compareConsumers(t *testing.T, source, destination *exec.Cmd, committed []*kgo.Record) {
	onKafka, onTroupe := startClient(t, source), startClient(t, destination)
	want, got := awaitCommitted(t, onKafka, committed), awaitCommitted(t, onTroupe, committed)
	onTroupe.stop() // An active group would block the return.
	if !slices.Equal(got, want) {
		t.Errorf("Troupe delivered\n%v\nbut Kafka delivered\n%v", got, want)
	}
	t.Logf("compared %d records, of which %d are committed", len(got), len(committed))
}

// awaitCommitted waits until a consumer has received the committed records, and returns all of its
// records, grouped by partition.
func awaitCommitted(t *testing.T, consumer *clientProcess, committed []*kgo.Record) (got []record) {
	polltest.Within(t, 3*waitTimeout, "the consumer reads all records", func(context.Context) error {
		got = slices.Clone(consumer.records())
		for _, c := range committed {
			matches := func(r record) bool { return r.partition == c.Partition && r.offset == c.Offset }
			if !slices.ContainsFunc(got, matches) {
				return fmt.Errorf("offset %d of partition %d is missing: %s", c.Offset, c.Partition, consumer)
			}
		}
		return nil
	})
	slices.SortStableFunc(got, func(a, b record) int { return cmp.Compare(a.partition, b.partition) })
	return got
}
