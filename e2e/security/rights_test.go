package security

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// inForce is how long a change of rights may take until every node keeps to it.
const inForce = time.Second

// may reports whether a node lets a client describe a topic.
func may(ctx context.Context, t *testing.T, node *kgo.Broker) bool {
	t.Helper()
	r := kmsg.NewPtrMetadataRequest()
	r.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("orders")}}
	resp, err := r.RequestWith(ctx, node)
	if err != nil {
		t.Fatal(err)
	}
	err = kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	if err != nil && !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Fatal(err)
	}
	return err == nil
}

// What an ACL says is in force on every node within a second, on connections that are open and in
// use. A machine that is busy may be late now and then, so four in five count: of grants and of
// revocations, each by themselves, for the one must not make up for the other.
func TestRightsAreInForceEverywhere(t *testing.T) {
	ca := newTestCA(t)
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"), troupetest.Setting("sasl.plain.users.file", ca.write("users", []byte("alice:secret\n"))),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), troupetest.Setting("super.users", "User:ANONYMOUS"))
	admin, ctx := kadm.NewClient(c.Client()), within(t, patience)
	var nodes []*kgo.Broker
	for _, at := range c.ListenerAddresses("SASL_PLAINTEXT") {
		client := c.Client(kgo.SeedBrokers(at), kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))
		nodes = append(nodes, client.SeedBrokers()[0])
	}
	rights := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	took := make(map[bool][]time.Duration)
	for round := range 2 * 15 {
		allowed := round%2 == 0
		began := time.Now()
		var err error
		if allowed {
			_, err = admin.CreateACLs(ctx, rights)
		} else {
			_, err = admin.DeleteACLs(ctx, rights)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range nodes {
			for may(ctx, t, node) != allowed {
				if ctx.Err() != nil {
					t.Fatalf("round %d: a node does not keep to it", round)
				}
			}
		}
		took[allowed] = append(took[allowed], time.Since(began))
	}
	promptly(t, "grants", took[true])
	promptly(t, "revocations", took[false])
}

// promptly fails the test unless four changes in five were in force in time.
func promptly(t *testing.T, what string, took []time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: the median %v, the slowest %v", what, took[len(took)/2], slices.Max(took))
	if took[len(took)*4/5-1] > inForce {
		t.Errorf("%s were in force after %v, want four in five within %s", what, took, inForce)
	}
}
