package broker_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/storage/memory"
)

// DescribeConfigs redacts URL credentials in both the value and its synonyms.
func TestDescribeConfigsRedactsURLPassword(t *testing.T) {
	const name, want = "sasl.oauthbearer.jwks.endpoint.url", "https://xxxxx@issuer.example/keys"
	b := startSingleBroker(t, memory.New(), func(c *broker.Config) {
		c.Settings = map[string]string{name: "https://troupe:hunter2@issuer.example/keys"}
	})
	defer stopBrokers(t, b)
	client := clienttest.New(t, []string{b.Addresses().Kafka[0].Listen})
	defer client.Close()
	all, err := kadm.NewClient(client).DescribeBrokerConfigs(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range all[0].Configs {
		if c.Key != name {
			continue
		}
		if c.MaybeValue() != want || len(c.Synonyms) == 0 || *c.Synonyms[0].Value != want {
			t.Errorf("got %s with %d synonyms, want %s in the value and first synonym",
				c.MaybeValue(), len(c.Synonyms), want)
		}
		return
	}
	t.Error("setting is missing from the response")
}
