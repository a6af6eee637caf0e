package messaging

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/schemaregistry/host"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	valueValidation  = "troupe.value.schema.validation"
	validationAction = "troupe.schema.validation.action"
)

// validatedTopic sends Produce requests, without retries, to the only partition of topic t.
type validatedTopic struct {
	*testing.T
	cluster *troupetest.Cluster
	client  *kgo.Client
}

func newValidatedTopic(t *testing.T, options ...troupetest.Option) validatedTopic {
	c := inprocess.Start(t, append(options, troupetest.Topic("t", 1))...)
	return validatedTopic{t, c, c.Client(kgo.ClientID("app"))}
}

func (t validatedTopic) leaderView() *metadata.Topic {
	return hooks.Node(t.cluster.Broker(t.cluster.LeaderOf("t", 0))).Image().Topics["t"]
}

func (t validatedTopic) alter(name, value string) kadm.AlterConfigsResponse {
	all, err := kadm.NewClient(t.client).AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: name, Value: &value}}, "t")
	if err != nil {
		t.Fatal(err)
	}
	inprocess.AwaitMetadata(t, t.cluster)
	return all[0]
}

func (t validatedTopic) set(name, value string) {
	if r := t.alter(name, value); r.Err != nil {
		t.Fatal(r)
	}
}

// expect sends b and checks the result, which has the form "OFFSET [INVALID_INDEXES] ERROR:
// MESSAGE".
func (t validatedTopic) expect(b batch.Batch, wantPrefix string) {
	t.Helper()
	r := kmsg.NewPtrProduceRequest()
	r.Acks, r.TimeoutMillis = -1, int32(polltest.HangTimeout.Milliseconds())
	r.Topics = []kmsg.ProduceRequestTopic{{
		Topic: "t", TopicID: t.leaderView().ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: b}},
	}}
	resp, err := r.RequestWith(t.Context(), t.client.Broker(t.cluster.LeaderOf("t", 0)))
	if err != nil {
		t.Fatal(err)
	}
	p, indexes := resp.Topics[0].Partitions[0], []int32{}
	for _, e := range p.ErrorRecords {
		indexes = append(indexes, e.RelativeOffset)
	}
	got := fmt.Sprint(p.BaseOffset, indexes)
	if p.ErrorMessage != nil {
		got += fmt.Sprintf(" %s: %s", kerr.TypedErrorForCode(p.ErrorCode).Message, *p.ErrorMessage)
	}
	if !strings.HasPrefix(got, wantPrefix) {
		t.Errorf("got %q, want %q", got, wantPrefix)
	}
}

// register adds a schema with one int field through a node, and returns a valid value.
func (t validatedTopic) register(node int, subject, field string) []byte {
	s := avroRecord("R", fmt.Sprintf(`{"name":%q,"type":"int","default":0}`, field))
	id, err := newRegistryClients(t, t.cluster)[node-1].RegisterSchema(t.Context(), subject, s, -1, -1)
	if err != nil {
		t.Fatal(err)
	}
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(id)), 2)
}

func batchOfValues(values ...[]byte) batch.Batch {
	var records []batch.Record
	for _, v := range values {
		records = append(records, batch.Record{Timestamp: -1, Key: []byte("key"), Value: v})
	}
	return batch.Build(records)
}

func withSequence(sequence int32, b batch.Batch) batch.Batch {
	b.SetProducer(7, 0, sequence)
	b.SetCRC()
	return b
}

func TestRegistryValidationLevels(tt *testing.T) {
	tt.Parallel()
	t := newValidatedTopic(tt, troupetest.Nodes(1), registrytest.Enable())
	valid, foreign, text := t.register(1, "t-value", "a"), t.register(1, "other", "b"), []byte("text")
	t.expect(withSequence(0, batchOfValues(text)), "0 []")
	t.set(valueValidation, "id")
	t.expect(withSequence(0, batchOfValues(text)), "0 []") // a retry of the appended batch
	t.expect(withSequence(1, batchOfValues(valid, foreign, text)),
		"-1 [1 2] INVALID_RECORD: record 1 failed schema validation: the value has schema ID 2, which is not registered")
	t.expect(withSequence(1, batchOfValues(valid[:5], nil)), "1 []")
	t.set(valueValidation, "full")
	t.expect(batchOfValues(nil, valid, valid[:5]), "-1 [2] INVALID_RECORD")
	callRegistry(t, t.cluster.RegistryURLs()[0], "PUT /config/nickname", `{"alias":"other"}`)
	t.set("troupe.value.schema.subjects", "t-value,nickname")
	t.expect(batchOfValues(valid, foreign), "3 []")
	t.set("troupe.key.schema.validation", "id")
	t.expect(batchOfValues(nil), "-1 [0] INVALID_RECORD: record 0 failed schema validation: the key has neither")
	t.set(validationAction, "report")
	t.expect(batchOfValues(text, text), "5 []")

	callRegistry(t, t.cluster.RegistryURLs()[0], "GET /schemas/ids/9", "")
	s := hooks.Node(t.cluster.Broker(1)).Observe(t.Context()).Registry
	if s.Versions != 2 || s.Valid != 7 || s.Invalid != 7 || s.Unchecked != 0 ||
		s.Violations[host.Violator{Topic: "t", User: "ANONYMOUS", ClientID: "app", Action: "report"}] != 2 ||
		s.Requests[host.Request{Route: "GET /schemas/ids/*", Status: 404}] != 1 {
		t.Errorf("unexpected metrics: %+v", s)
	}
	polltest.Until(t, "the log record", func() bool { return strings.Contains(t.cluster.Log(1), "failed schema") })
}

func TestRegistryValidationFailsOnlyTheTransaction(tt *testing.T) {
	tt.Parallel()
	t := newValidatedTopic(tt, troupetest.Nodes(1), registrytest.Enable())
	t.set(valueValidation, "full")
	producer := t.cluster.Client(kgo.TransactionalID("txn"))
	for i, value := range [][]byte{[]byte("text"), t.register(1, "t-value", "a")} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: value}).FirstErr()
		if want := []error{kerr.InvalidRecord, nil}[i]; !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		if err := producer.EndTransaction(t.Context(), err == nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRegistryValidationAcrossNodes(tt *testing.T) {
	tt.Parallel()
	t := newValidatedTopic(tt, troupetest.Nodes(3), registrytest.Enable(),
		troupetest.Setting("offsets.topic.replication.factor", "1"))
	t.set(valueValidation, "full")
	known, unknown := t.register(1, "t-value", "a"), []byte{0, 0, 0, 0, 99}
	registryNode := t.cluster.LeaderOf(metadata.Schemas, 0)
	t.cluster.MoveLeader("t", 0, registryNode%3+1)
	for i := range 5 {
		t.expect(batchOfValues(t.register(registryNode, "t-value", fmt.Sprint("f", i))), fmt.Sprint(i, " []"))
	}
	t.cluster.Stop(registryNode)
	t.expect(batchOfValues(known), "5 []")
	t.expect(withSequence(0, batchOfValues(unknown)), "-1 [] NOT_ENOUGH_REPLICAS: cannot validate the schemas")
	t.expect(withSequence(1, batchOfValues(known)), "-1 [] REQUEST_TIMED_OUT: the producer's previous batch")
	t.expect(withSequence(1, batchOfValues(known)), "-1 [] OUT_OF_ORDER_SEQUENCE_NUMBER")
	t.set(validationAction, "report")
	t.expect(withSequence(0, batchOfValues(unknown)), "6 []")
}

func TestValidationWithoutRegistry(tt *testing.T) {
	tt.Parallel()
	t := newValidatedTopic(tt, troupetest.Nodes(1))
	for name, remedy := range map[string]string{
		valueValidation:                      "schema.registry.listen",
		"confluent.value.schema.validation":  valueValidation,
		"redpanda.key.subject.name.strategy": "troupe.key.schema.subjects",
	} {
		if r := t.alter(name, "id"); !errors.Is(r.Err, kerr.InvalidConfig) || !strings.Contains(r.ErrMessage, remedy) {
			t.Errorf("%s: got %+v, want an error that mentions %s", name, r, remedy)
		}
	}
	// A restore or a promoted mirror leaves a topic in this state.
	change := metadata.AlterConfigs{Topic: &t.leaderView().ID, Set: map[string]*string{valueValidation: new("id")}}
	if _, err := hooks.Node(t.cluster.Broker(1)).Submit(t.Context(), metadata.Command{AlterConfigs: &change}); err != nil {
		t.Fatal(err)
	}
	t.expect(batchOfValues([]byte("text")),
		"-1 [] NOT_ENOUGH_REPLICAS: cannot validate the schemas of topic t: node 1 does not")
	t.set(validationAction, "report")
	t.expect(batchOfValues([]byte("text")), "0 []")
}
