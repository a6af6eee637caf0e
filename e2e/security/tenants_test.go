package security

import (
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// startTenantCluster starts a cluster with ACLs, and returns a function that connects as mallory, alice or admin.
func startTenantCluster(t *testing.T, nodes int) (*troupetest.Cluster, func(user string) *kgo.Client) {
	c := inprocess.Start(t, troupetest.Nodes(nodes), troupetest.Listener("SASL_PLAINTEXT"), troupetest.Topic("t", 1),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"),
		troupetest.Setting("sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required `+
			`user_mallory="secret" user_alice="secret" user_admin="secret";`),
		troupetest.Setting("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
		troupetest.Setting("allow.everyone.if.no.acl.found", "true"),
		troupetest.Setting("super.users", "User:admin;User:ANONYMOUS"))
	return c, func(user string) *kgo.Client {
		return c.Client(kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...), kgo.RecordRetries(0),
			kgo.SASL(plain.Auth{User: user, Pass: "secret"}.AsMechanism()))
	}
}

// The caller reaches the metadata leader from every node, with automatic and explicit assignments.
func TestMetadataChargedToCaller(t *testing.T) {
	c, connect := startTenantCluster(t, 3)
	client := connect("alice")
	timeout := int32(polltest.HangTimeout.Milliseconds())
	for id := 1; id <= 3; id++ {
		r := &kmsg.CreateTopicsRequest{TimeoutMillis: timeout, Topics: []kmsg.CreateTopicsRequestTopic{
			{Topic: fmt.Sprint("placed", id), NumPartitions: 1, ReplicationFactor: 1},
			{
				Topic: fmt.Sprint("assigned", id), NumPartitions: -1, ReplicationFactor: -1,
				ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{1}}},
			},
		}}
		response, err := r.RequestWith(t.Context(), client.Broker(id))
		if err != nil {
			t.Fatal(err)
		}
		for _, topic := range response.Topics {
			got := hooks.Node(c.Broker(id)).Image().Topics[topic.Topic]
			if got == nil || got.PartitionOwner(0) != fairshare.IDOf("User:alice") {
				t.Errorf("%s: got %+v and error %d, want the owner alice", topic.Topic, got, topic.ErrorCode)
			}
		}
	}
}

// Disk space has no per-tenant limit. While the disk is full, other users can read, and an administrator can restrict
// the producer and delete its data.
func TestAdministrationContinuesOnFullDisk(t *testing.T) {
	c, connect := startTenantCluster(t, 1)
	ctx := polltest.Context(t)
	check := func(operation string, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", operation, err)
		}
	}
	mallory, alice, admin := connect("mallory"), connect("alice"), kadm.NewClient(connect("admin"))
	check("produce", mallory.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr())
	c.FillDisk(1)
	if err := mallory.ProduceSync(ctx, &kgo.Record{Topic: "t"}).FirstErr(); !errors.Is(err, kerr.KafkaStorageError) {
		t.Fatalf("got %v, want KAFKA_STORAGE_ERROR", err)
	}
	alice.AddConsumeTopics("t")
	check("fetch", alice.PollFetches(ctx).Err())

	quotas, err := admin.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "user", Name: new("mallory")}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1024}},
	}})
	check("set a quota", err)
	check("set a quota", quotas[0].Err)
	configs, err := admin.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "retention.bytes", Value: new("1")}}, "t")
	check("set retention", err)
	check("set retention", configs[0].Err)
	acls, err := admin.CreateACLs(ctx, kadm.NewACLs().Topics("t").Deny("User:mallory").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))
	check("create an ACL", err)
	check("create an ACL", acls[0].Err)
	deleted, err := admin.DeleteRecords(ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 1}}})
	check("delete records", errors.Join(err, deleted.Error()))
	_, err = admin.DeleteTopic(ctx, "t")
	check("delete the topic", err)
}
