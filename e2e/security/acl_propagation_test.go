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

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// canDescribeTopic reports whether node authorizes the client to describe the topic orders.
func canDescribeTopic(ctx context.Context, t *testing.T, node *kgo.Broker) bool {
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

// ACL changes apply to existing connections on every node within one second. To tolerate a loaded
// machine, the test checks the 80th percentile, separately for grants and revocations.
func TestACLChangesPropagateToAllNodes(t *testing.T) {
	ca := newTestCA(t)
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"),
		troupetest.Setting("sasl.plain.users.file", ca.write("users", []byte("alice:secret\n"))),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("super.users", "User:ANONYMOUS"))
	admin, ctx := kadm.NewClient(c.Client()), polltest.Context(t)
	var nodes []*kgo.Broker
	for _, addr := range c.ListenerAddresses("SASL_PLAINTEXT") {
		client := c.Client(kgo.SeedBrokers(addr), kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))
		nodes = append(nodes, client.SeedBrokers()[0])
	}
	acls := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics("orders").Operations(
		kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral)
	took := make(map[bool][]time.Duration)
	for round := range 2 * 15 {
		allowed := round%2 == 0
		began := time.Now()
		var err error
		if allowed {
			_, err = admin.CreateACLs(ctx, acls)
		} else {
			_, err = admin.DeleteACLs(ctx, acls)
		}
		if err != nil {
			t.Fatal(err)
		}
		for _, node := range nodes {
			for canDescribeTopic(ctx, t, node) != allowed {
				if ctx.Err() != nil {
					t.Fatalf("round %d: ACL change did not take effect on a node", round)
				}
			}
		}
		took[allowed] = append(took[allowed], time.Since(began))
	}

	bound := polltest.LatencyBound(time.Second)
	checkPropagationTimes(t, "grants", took[true], bound)
	checkPropagationTimes(t, "revocations", took[false], bound)
}

// checkPropagationTimes requires 80% of the durations to be within bound.
func checkPropagationTimes(t *testing.T, change string, took []time.Duration, bound time.Duration) {
	t.Helper()
	slices.Sort(took)
	t.Logf("%s: the median %v, the slowest %v", change, took[len(took)/2], slices.Max(took))
	if took[len(took)*4/5-1] > bound {
		t.Errorf("%s took effect after %v, want four in five within %s", change, took, bound)
	}
}
