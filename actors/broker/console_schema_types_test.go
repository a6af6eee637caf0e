package broker_test

import (
	"fmt"
	"net/http"
	"net/url"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/broker/registryhook"
	"github.com/troupe-mq/troupe/protocol/schema"
	"github.com/troupe-mq/troupe/storage/memory"
)

// Produce, the search and Send again work with each schema type, with references, and with an old
// version of a subject.
func TestConsoleRecordsWithReferencedSchemas(t *testing.T) {
	withRegistry := func(c *broker.Config) { hooksOf(c).Registry = registryhook.New("127.0.0.1:0") }

	t.Run("built-in", func(t *testing.T) {
		b, client := startConsoleBrokerWith(t, withRegistry)
		checkReferencedSchemas(t, b, client, b.Addresses().RegistryURL)
	})

	t.Run("external", func(t *testing.T) {
		other := startSingleBroker(t, memory.New(), withRegistry)
		defer stopBrokers(t, other)
		registry, err := schema.New(schema.Options{URL: other.Addresses().RegistryURL, Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer registry.Close()

		b, client := startConsoleBrokerWith(t, func(c *broker.Config) { hooksOf(c).ExternalRegistry = registry })
		checkReferencedSchemas(t, b, client, other.Addresses().RegistryURL)
	})
}

func checkReferencedSchemas(t *testing.T, b *broker.Broker, client *kgo.Client, registryURL string) {
	registry, err := sr.NewClient(sr.URLs(registryURL), sr.HTTPClient(http.DefaultClient))
	if err != nil {
		t.Fatal(err)
	}
	register := func(subject string, s sr.Schema) {
		t.Helper()
		if _, err := registry.CreateSchema(t.Context(), subject, s); err != nil {
			t.Fatal(err)
		}
	}

	// Each order has a placeholder for the compatible change of its second version.
	types := map[string]struct {
		kind                            sr.SchemaType
		reference, money, order, change string
	}{
		"avro": {
			sr.TypeAvro, "Money", `{"type":"record","name":"Money","fields":[{"name":"cents","type":"int"}]}`,
			`{"type":"record","name":"Order","fields":[{"name":"total","type":"Money"}%s]}`,
			`,{"name":"note","type":"string","default":""}`,
		},
		"json": {
			sr.TypeJSON, "money.json", `{"type":"object","properties":{"cents":{"type":"integer"}}}`,
			`{"type":"object","properties":{"total":{"$ref":"money.json"}}%s}`, `,"title":"Order"`,
		},
		"protobuf": {
			sr.TypeProtobuf, "money.proto", `syntax = "proto3"; message Money { int32 cents = 1; }`,
			`syntax = "proto3"; import "money.proto"; message Order { Money total = 1; %s }`, `string note = 2;`,
		},
	}
	for topic, s := range types {
		createTopic(t, client, topic, 1, nil)
		register(topic+"-money", sr.Schema{Type: s.kind, Schema: s.money})
		order := sr.Schema{
			Type: s.kind, Schema: fmt.Sprintf(s.order, ""),
			References: []sr.SchemaReference{{Name: s.reference, Subject: topic + "-money", Version: 1}},
		}
		register(topic+"-value", order)

		form := openForm(t, b, "", "/console/topics/"+topic+"/new")
		invalid := form.submit("value="+url.QueryEscape(`{"total":{"cents":"many"}}`), http.StatusBadRequest)
		checkContains(t, invalid.text, "does not match schema")
		checkContains(t, form.submit(`value={"total":{"cents":7}}`, http.StatusOK).text, `"cents": 7`)
		checkContains(t, openForm(t, b, "", "/console/topics/"+topic+"/messages?field=total.cents=7").text, ">1\u00a0message")

		order.Schema = fmt.Sprintf(s.order, s.change)
		register(topic+"-value", order)
	}

	for source := range types {
		for destination := range types {
			form := openForm(t, b, "", "/console/topics/"+source+"/0/0/resend")
			input := "partition=same&destination=" + destination
			if source == destination {
				checkContains(t, form.submit(input, http.StatusOK).text, `"cents": 7`)
			} else {
				rejected := form.submit(input, http.StatusBadRequest)
				checkContains(t, rejected.text, "not a version of subject "+destination+"-value", `name="raw"`)
			}
		}
	}
}
