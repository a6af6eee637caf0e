//go:build clients

package clients

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// returnToKafka writes records and offsets to Troupe, and then follows "Return to Kafka". runScript
// must execute the given step, which calls the script.
func (m *kafkaMigration) returnToKafka(runScript func(step string)) {
	requireTool(m.T, "jq", "apt-get install jq")
	script, err := filepath.Abs("../../deploy/migration/return-to-kafka.sh")
	m.check(errors.Join(err, os.Symlink(script, m.path(filepath.Base(script)))))
	m.writeAfterPromotion()

	steps := m.section("Return to Kafka")
	topics := strings.NewReplacer("orders", "billing.payments transactional", "prices", "compacted")
	m.execute(topics.Replace(strings.Join(steps[:4], "\n")))
	m.awaitKafkaMetadata("return")
	runScript(topics.Replace(steps[4]))
	for _, c := range []struct{ topic, group string }{
		{"billing.payments", ""}, {"transactional", ""}, {"compacted", ""},
		{"billing.payments", "billing"}, {"transactional", "idle"}, {"transactional", "new"}, {"compacted", "new"},
	} {
		got, want := m.unconsumed(m.from, c.topic, c.group), m.unconsumed(m.to, c.topic, c.group)
		if len(want) == 0 || !reflect.DeepEqual(got, want) {
			m.Errorf("%+v: Kafka delivers\n%v\nbut Troupe delivers\n%v", c, got, want)
		}
	}
	m.execute(topics.Replace(strings.Join(steps[5:], "\n")))
	m.check(m.appClient().ProduceSync(m.Context(), &kgo.Record{Topic: "billing.payments"}).FirstErr())
}

// writeAfterPromotion creates a group whose offsets follow aborted records and markers, so that they
// are not valid in Kafka.
func (m *kafkaMigration) writeAfterPromotion() {
	producer := m.to.Client(kgo.TransactionalID("promoted"))
	write := func() {
		m.check(writeTransaction(m.Context(), producer, kgo.TryAbort))
		m.check(writeTransaction(m.Context(), producer, kgo.TryCommit))
		produceOrders(m.T, m.to, "transactional", 0, 5*partitions)
	}
	write()
	offsets := kadm.Offsets{}
	for _, topic := range []string{"transactional", "compacted"} {
		_, ends := m.bounds(m.to, topic)
		ends.Offsets().Each(offsets.Add)
	}
	m.commit(m.to, "new", offsets)
	write()
	m.check(m.to.Client().ProduceSync(m.Context(), &kgo.Record{
		Topic: "transactional", Key: []byte{}, Value: []byte("\x00\xff,\n"), Headers: []kgo.RecordHeader{{Key: "null"}},
	}).FirstErr())
}

// unconsumed returns the records that a group would receive, by partition and without their offsets.
// An empty group selects all records.
func (m *kafkaMigration) unconsumed(c *cluster.Cluster, topic, group string) map[int32][]string {
	var committed kadm.OffsetResponses
	if group != "" {
		var err error
		committed, err = kadm.NewClient(c.Client()).FetchOffsets(m.Context(), group)
		m.check(errors.Join(err, committed.Error()))
	}
	all := make(map[int32][]string)
	for _, r := range m.readAll(c, topic) {
		if r.Offset >= committed[topic][r.Partition].At {
			all[r.Partition] = append(all[r.Partition],
				fmt.Sprintf("%#v %#v %#v %d", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli()))
		}
	}
	return all
}

// runScriptWithFaults checks that the script rejects unsafe returns and continues a partial copy.
func (m *kafkaMigration) runScriptWithFaults(step string) {
	expectFailure := func(topic, want string) {
		err := m.shell("./return-to-kafka.sh old-admin cutover.json " + topic)
		if !strings.Contains(fmt.Sprint(err), want) {
			m.Errorf("return of %s: got %v, want %q", topic, err, want)
		}
	}
	produceOrders(m.T, m.to, "sparse", 0, 1)
	expectFailure("sparse", "may have removed tombstones")

	produceOrders(m.T, m.from, "plain", 0, 1)
	produceOrders(m.T, m.to, "plain", partitions, 3*partitions)
	expectFailure("plain", "Kafka has different records")

	m.commit(m.to, "slow", offsetsOfAllPartitions("plain", 1))
	deleted, err := m.from.Admin().DeleteRecords(m.Context(), offsetsOfAllPartitions("plain", 2))
	m.check(errors.Join(err, deleted.Error()))
	expectFailure("plain", "group slow has not consumed")

	consumer := startClient(m.T, franzClient(m.T, m.to).consume("billing.invoices", "forgotten"))
	m.firstOffsets(consumer)
	expectFailure("billing.invoices", "group forgotten has members")
	consumer.stop()

	producer := m.to.Client(kgo.TransactionalID("open"))
	m.check(producer.BeginTransaction())
	m.check(producer.ProduceSync(m.Context(), &kgo.Record{Topic: "transactional"}).FirstErr())
	expectFailure("transactional", "a transaction is open")
	m.check(producer.EndTransaction(m.Context(), kgo.TryAbort))
	m.readAll(m.to, "transactional") // waits for the marker

	m.execute(step)
	produceOrders(m.T, m.to, "transactional", 0, 2*partitions) // Kafka now has a partial copy.
	m.execute(step)
}
