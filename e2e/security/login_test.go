package security

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// checkProduceConsume produces and consumes a record in each of three partitions through the given
// listener.
func checkProduceConsume(t *testing.T, addresses []string, opts ...kgo.Opt) {
	t.Helper()
	opts = append([]kgo.Opt{
		kgo.ConsumeTopics("orders"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
	}, opts...)
	client := clienttest.New(t, addresses, opts...)
	defer client.Close()
	ctx := polltest.Context(t)
	for p := range int32(3) {
		if err := client.ProduceSync(ctx, &kgo.Record{
			Topic: "orders", Partition: p, Value: []byte("hello"),
		}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for seen := map[int32]bool{}; len(seen) < 3; {
		fetched := client.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatal("timed out consuming the records")
		}
		fetched.EachRecord(func(r *kgo.Record) { seen[r.Partition] = true })
	}
}

// Clients work through every listener type, including mTLS. Metadata must direct them to the same
// listener on other brokers.
func TestAllSecurityProtocols(t *testing.T) {
	ca := newTestCA(t)
	users := ca.write("users", []byte("# users\nalice:secret of alice\n"))
	c := inprocess.Start(t, append(ca.brokerOptions(), troupetest.Nodes(3), troupetest.Topic("orders", 3),
		troupetest.Listener("SSL"), troupetest.Listener("MUTUAL"), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Listener("SASL_SSL"),
		troupetest.Setting("listener.security.protocol.map",
			"PLAINTEXT:PLAINTEXT,SSL:SSL,MUTUAL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL"),
		troupetest.Setting("listener.name.mutual.ssl.client.auth", "required"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"), troupetest.Setting("sasl.plain.users.file", users),
	)...)
	_, clientCert := ca.issue(certs.Request{Name: "client"})
	alice := kgo.SASL(plain.Auth{User: "alice", Pass: "secret of alice"}.AsMechanism())
	for listener, opts := range map[string][]kgo.Opt{
		"SSL":            {kgo.DialTLSConfig(ca.clientTLSConfig())},
		"MUTUAL":         {kgo.DialTLSConfig(ca.clientTLSConfig(clientCert))},
		"SASL_PLAINTEXT": {alice},
		"SASL_SSL":       {alice, kgo.DialTLSConfig(ca.clientTLSConfig())},
	} {
		t.Run(listener, func(t *testing.T) { checkProduceConsume(t, c.ListenerAddresses(listener), opts...) })
	}
	checkProduceConsume(t, c.Addresses())
}
