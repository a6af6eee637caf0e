package messaging

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/web/console"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// startRegistryWithACLs starts a site with the user alice. Anonymous clients are super users.
func startRegistryWithACLs(t *testing.T) *registrySite {
	return startRegistrySite(t, registrytest.Enable(), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"),
		troupetest.Setting("sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_alice="pw";`),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("super.users", "User:ANONYMOUS"))
}

func (s *registrySite) addACL(b *kadm.ACLBuilder, o kadm.ACLOperation, topic string) {
	s.t.Helper()
	r, err := s.admin.CreateACLs(s.ctx, b.Topics(topic).ResourcePatternType(kadm.ACLPatternLiteral).Operations(o))
	s.check(err)
	s.check(r[0].Err)
}

func allowAlice() *kadm.ACLBuilder { return kadm.NewACLs().Allow("User:alice") }
func denyAlice() *kadm.ACLBuilder  { return kadm.NewACLs().Deny("User:alice") }

// asAlice checks the status of a request, and that the response does not contain "secret".
func (s *registrySite) asAlice(want int, request, body string) string {
	s.t.Helper()
	status, got := callRegistry(s.t, strings.Replace(s.RegistryURLs()[0], "//", "//alice:pw@", 1), request, body)
	if status != want || strings.Contains(got, "secret") {
		s.t.Errorf("%s %s: got %d %s, want %d", request, body, status, got, want)
	}
	return got
}

// consoleAsAlice returns the console's view of the registry for one request.
func (s *registrySite) consoleAsAlice() console.Registry {
	gate := httpauth.New(httpauth.Options{Access: s.node().Authorizer})
	alice := httpauth.Caller{Client: authz.Client{Principal: authz.Principal{Type: "User", Name: "alice"}}}
	return registryhook.New("").NewConsole(s.node().Registry(), gate)(httptest.NewRequest("GET", "/", nil), alice)
}

// wrapperOf returns the request body for an Avro record with one field of a referenced type.
func wrapperOf(name, fieldType, subject string, version int) string {
	return fmt.Sprintf(`{"schema":%q,"references":[{"name":%q,"subject":%q,"version":%d}]}`,
		avroRecord(name, fmt.Sprintf(`{"name":"f","type":%q}`, fieldType)).Schema, fieldType, subject, version)
}

func TestRegistryAuthorizationFollowsReferences(t *testing.T) {
	t.Parallel()
	s := startRegistryWithACLs(t)
	money := schemaBody(avroRecord("Money", `{"name":"cents","type":"int"}`))
	newMoney := schemaBody(avroRecord("Money", `{"name":"secret","type":"int","default":0}`))
	price, order := wrapperOf("Price", "Money", "money", -1), wrapperOf("Order", "Price", "price", 1)
	for _, v := range [][2]string{{"money", money}, {"price", price}, {"orders-value", order}, {"money", newMoney}} {
		s.check(s.expect(1, "POST /subjects/"+v[0]+"/versions", v[1], `"id"`))
	}
	s.addACL(allowAlice(), kadm.OpAll, "orders")
	s.addACL(allowAlice(), kadm.OpAll, "alias")

	// Only the referenced version is readable, and the other versions appear to be missing.
	s.asAlice(200, "GET /schemas/ids/3?format=resolved", "")
	s.asAlice(200, "GET /schemas/ids/1", "")
	s.asAlice(200, "GET /subjects/money/versions/1", "")
	s.asAlice(200, "POST /subjects/money", money)
	s.asAlice(200, "POST /subjects/money/versions", money)
	s.asAlice(403, "POST /subjects/money/versions", newMoney)
	s.asAlice(403, "GET /schemas/ids/4", "")
	denial := s.asAlice(403, "GET /subjects/money/versions/9", "")
	for _, r := range [][2]string{
		{"GET /subjects/money/versions/2"}, {"GET /subjects/money/versions/latest"}, {"GET /subjects/money/versions"},
		{"GET /subjects/money/metadata"}, {"GET /config/money"}, {"POST /subjects/money", newMoney},
		{"POST /compatibility/subjects/money/versions/2", money},
		{"POST /subjects/orders-key/versions", price},
		{"POST /subjects/orders-key/versions", wrapperOf("Key", "Money", ":.:money", 2)},
		{"POST /subjects/orders-key/versions", wrapperOf("Key", "Money", "money", 3)},
	} {
		if got := s.asAlice(403, r[0], r[1]); got != denial {
			t.Errorf("%s: got %s, want %s", r, got, denial)
		}
	}
	if got, err := s.consoleAsAlice().Subject(s.ctx, "money"); len(got.Versions) != 1 || got.Versions[0].Number != 1 {
		t.Errorf("console: got %+v (%v), want only version 1", got, err)
	}
	s.asAlice(200, "PUT /config/alias", `{"alias":"money"}`)
	s.asAlice(403, "GET /subjects/alias/versions/2", "")
	s.asAlice(422, "POST /subjects/orders-key/versions", wrapperOf("Key", "Money", "alias", 2))
	s.asAlice(200, "POST /subjects/orders-key/versions", wrapperOf("Key", "Money", "money", 1))

	// A denial of the subject prevents only new versions, also through an alias.
	s.addACL(denyAlice(), kadm.OpWrite, "orders-value")
	s.asAlice(200, "PUT /config/alias", `{"alias":"orders-value"}`)
	for _, subject := range []string{"orders-value", ":.:orders-value", "alias"} {
		s.asAlice(200, "POST /subjects/"+subject+"/versions", order)
		s.asAlice(403, "POST /subjects/"+subject+"/versions", schemaBody(avroRecord("Order", "")))
	}

	// The access ends with the permanent deletion of the referrer.
	s.asAlice(200, "DELETE /subjects/orders-value", "")
	s.asAlice(200, "GET /subjects/price/versions/1", "")
	s.asAlice(200, "DELETE /subjects/orders-value?permanent=true", "")
	s.asAlice(403, "GET /subjects/price/versions/1", "")

	// A denial overrides a reference, and covers every response that could quote it.
	s.asAlice(200, "PUT /config/orders-key", `{"compatibility":"FORWARD"}`)
	probe := schemaBody(avroRecord("Key", `{"name":"f","type":`+avroRecord("Money", "").Schema+`}`))
	expectQuotes := func(want bool) {
		if _, err := s.consoleAsAlice().Latest(s.ctx, "orders-key"); (err == nil) != want {
			t.Errorf("console: got error %v, want a compiled schema: %t", err, want)
		}
		for _, got := range []string{
			s.asAlice(409, "POST /subjects/orders-key/versions", probe),
			s.asAlice(200, "POST /compatibility/subjects/orders-key/versions?verbose=true", probe),
		} {
			if strings.Contains(got, "cents") != want {
				t.Errorf("got %s, want details: %t", got, want)
			}
		}
	}
	expectQuotes(true)
	s.addACL(denyAlice(), kadm.OpDescribe, "money")
	expectQuotes(false)
	s.asAlice(403, "GET /schemas/ids/1", "")
	s.asAlice(200, "GET /subjects/orders-key/versions/1", "")
	s.asAlice(403, "GET /subjects/orders-key/versions/1?format=resolved", "")
	s.asAlice(403, "POST /subjects/orders/versions", wrapperOf("Outer", "Key", "orders-key", -1))
}

func (s *registrySite) setGroupConfig(group, name, value string) {
	s.t.Helper()
	request := kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: name, Value: &value}},
	}}}
	r, err := request.RequestWith(s.ctx, s.Client())
	s.check(err)
	s.check(kerr.ErrorForCode(r.Resources[0].ErrorCode))
}

func TestRegistryAuthorizationFollowsDeadLetters(t *testing.T) {
	t.Parallel()
	s := startRegistryWithACLs(t)
	s.check(s.expect(1, "POST /subjects/money/versions", schemaBody(avroRecord("Money", "")), `"id":1,`))
	s.check(s.expect(1, "POST /subjects/orders-value/versions", wrapperOf("Order", "Money", "money", 1), `"id":2,`))
	s.check(s.expect(1, "POST /subjects/pay-value/versions", schemaBody(avroRecord("secret", "")), `"id":3,`))
	s.CreateTopic("orders", 1)
	s.check(errorOf(s.admin.CreateTopic(s.ctx, 1, -1, map[string]*string{
		"errors.deadletterqueue.group.enable": new("true"), "troupe.value.schema.subjects": new("pay-value"),
	}, "dlq.pay")))
	s.setGroupConfig("g", "share.auto.offset.reset", "earliest")
	s.setGroupConfig("g", "errors.deadletterqueue.topic.name", "dlq.pay")
	s.setGroupConfig("g", "errors.deadletterqueue.copy.record.enable", "true")
	for _, topic := range []string{"orders", "dlq.pay"} {
		s.check(s.Client().ProduceSync(s.ctx, &kgo.Record{
			Topic: topic, Value: []byte{0, 0, 0, 0, 3},
			Headers: []kgo.RecordHeader{{Key: "__dlq.errors.topic", Value: []byte("pay")}},
		}).FirstErr())
	}
	member := s.Client(kgo.ConsumeTopics("orders"), kgo.ShareGroup("g"), kgo.FetchMaxWait(100*time.Millisecond))
	s.eventually("the record is copied", func() error {
		ctx, cancel := context.WithTimeout(s.ctx, 100*time.Millisecond)
		defer cancel()
		member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { r.Ack(kgo.AckReject) })
		flushErr := member.FlushAcks(s.ctx)
		offsets, err := s.admin.ListEndOffsets(s.ctx, "dlq.pay")
		if offsets["dlq.pay"][0].Offset < 2 {
			return errors.Join(errors.New("no copy yet"), flushErr, err)
		}
		return nil
	})

	s.addACL(allowAlice(), kadm.OpWrite, "dlq.pay")
	s.asAlice(403, "GET /schemas/ids/2", "")
	s.addACL(allowAlice(), kadm.OpRead, "dlq.pay")
	s.asAlice(200, "GET /schemas/ids/2?subject=dlq.pay-value&format=resolved", "")
	s.asAlice(200, "GET /subjects/money/versions/1", "")
	s.check(errorOf(s.consoleAsAlice().Find(s.ctx, recordcodec.NewIdentifier(2), "dlq.pay-value")))
	s.asAlice(403, "GET /schemas/ids/3?subject=dlq.pay-value", "")
	s.asAlice(403, "POST /subjects/orders-value/versions", schemaBody(avroRecord("Order", "")))
	for _, topic := range []string{"", "dlq.pay"} {
		s.setGroupConfig("g", "errors.deadletterqueue.topic.name", topic)
		s.asAlice(403, "GET /schemas/ids/2", "")
	}
}
