package messaging

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// registrySite is one of the clusters of a test. Its methods use node 1.
type registrySite struct {
	*troupetest.Cluster
	t     *testing.T
	ctx   context.Context
	admin *kadm.Client
}

func startRegistrySite(t *testing.T, options ...troupetest.Option) *registrySite {
	ctx := polltest.Context(t)
	c := inprocess.Start(t, options...)
	return &registrySite{c, t, ctx, c.Admin()}
}

func (s *registrySite) node() *node.Node { return hooks.Node(s.Broker(1)) }

func errorOf[T any](_ T, err error) error { return err }

func (s *registrySite) check(err error) {
	s.t.Helper()
	s.wantError(err, nil)
}

func (s *registrySite) wantError(got, want error) {
	s.t.Helper()
	if !errors.Is(got, want) {
		s.t.Fatalf("got error %v, want %v", got, want)
	}
}

func (s *registrySite) eventually(description string, check func() error) {
	s.t.Helper()
	polltest.Eventually(s.t, description, func(context.Context) error { return check() })
}

// expect sends a request to a node's registry. It returns an error unless the response contains
// want.
func (s *registrySite) expect(node int, request, body, want string) error {
	if _, got := callRegistry(s.t, s.RegistryURLs()[node-1], request, body); !strings.Contains(got, want) {
		return fmt.Errorf("%s on node %d: got %s, want %s", request, node, got, want)
	}
	return nil
}

// register sends a schema with one int field to the subject of the same name.
func (s *registrySite) register(field, want string) {
	s.t.Helper()
	body := schemaBody(avroRecord("R", fmt.Sprintf(`{"name":%q,"type":"int"}`, field)))
	s.check(s.expect(1, "POST /subjects/"+field+"/versions", body, want))
}

func (s *registrySite) produce(topic string, value []byte) error {
	return s.Client().ProduceSync(s.ctx, &kgo.Record{Topic: topic, Key: []byte("k"), Value: value}).FirstErr()
}

func (s *registrySite) alterSchemas(name, value string) error {
	r, err := s.admin.AlterTopicConfigs(s.ctx, []kadm.AlterConfig{{Name: name, Value: &value}}, metadata.Schemas)
	s.check(err)
	inprocess.AwaitMetadata(s.t, s.Cluster)
	return r[0].Err
}

func (s *registrySite) deleteSchemas() {
	s.t.Helper()
	s.check(s.alterSchemas("troupe.registry.deletable", "true"))
	s.check(errorOf(s.admin.DeleteTopic(s.ctx, metadata.Schemas)))
	inprocess.AwaitMetadata(s.t, s.Cluster)
}

// writeOrder registers schema 1, produces a record with it, and returns the version with its GUID.
func (s *registrySite) writeOrder() (version string) {
	s.t.Helper()
	s.CreateTopic("orders", 1)
	s.register("total", `"id":1,`)
	s.check(s.produce("orders", binary.AppendVarint([]byte{0, 0, 0, 0, 1}, 42)))
	_, version = callRegistry(s.t, s.RegistryURLs()[0], "GET /subjects/total/versions/1", "")
	return version
}

// checkOrder decodes the record of writeOrder with this cluster's registry.
func (s *registrySite) checkOrder(version string) {
	s.t.Helper()
	s.eventually("the version is unchanged", func() error {
		return s.expect(1, "GET /subjects/total/versions/1", "", version)
	})
	s.eventually("the topic exists", func() error {
		topics, err := s.admin.ListTopics(s.ctx, "orders")
		return errors.Join(err, topics.Error())
	})
	consumer := s.Client(kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(100*time.Millisecond))
	defer consumer.PurgeTopicsFromClient("orders")
	fetches := consumer.PollFetches(s.ctx)
	s.check(fetches.Err())
	value := fetches.Records()[0].Value
	found, err := newRegistryClients(s.t, s.Cluster)[0].SchemaByID(s.ctx, int(binary.BigEndian.Uint32(value[1:])))
	s.check(err)
	parsed, err := schema.Parse("AVRO", found.Schema, nil)
	s.check(err)
	if got, err := parsed.ToJSON(value[5:]); string(got) != `{"total":42}` {
		s.t.Fatalf("got record %s (%v), want a total of 42", got, err)
	}
}
