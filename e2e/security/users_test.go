package security

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Users can authenticate on any node with every password mechanism until their credentials are
// deleted. The initial users come from a file.
func TestSCRAMUserLifecycle(t *testing.T) {
	ca := newTestCA(t)
	first := ca.write("first", []byte("root:first secret\n"))
	c := inprocess.Start(t,
		append(ca.brokerOptions(), troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_SSL"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
			troupetest.Setting("sasl.scram.bootstrap.users.file", first),
			troupetest.Setting("connection.failed.authentication.delay.ms", "10"),
		)...)
	addrs, tls := c.ListenerAddresses("SASL_SSL"), kgo.DialTLSConfig(ca.clientTLSConfig())
	awaitUser(t, c, "root")
	root := c.Client(kgo.SeedBrokers(addrs...), tls,
		kgo.SASL(scram.Auth{User: "root", Pass: "first secret"}.AsSha512Mechanism()))
	admin, ctx := kadm.NewClient(root), polltest.Context(t)
	var set []kadm.UpsertSCRAM
	for _, mechanism := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		set = append(set, kadm.UpsertSCRAM{User: "alice", Mechanism: mechanism, Iterations: 4096, Password: "secret"})
	}
	if all, err := admin.AlterUserSCRAMs(ctx, nil, set); err != nil || all["alice"].Err != nil {
		t.Fatal(all, err)
	}
	inprocess.AwaitMetadata(t, c)

	for name, mechanism := range map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: "alice", Pass: "secret"}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism(),
	} {
		t.Run(name, func(t *testing.T) { checkProduceConsume(t, addrs, tls, kgo.SASL(mechanism)) })
	}
	described, err := admin.DescribeUserSCRAMs(ctx)
	if err != nil || len(described) != 2 || len(described["alice"].CredInfos) != 2 ||
		described["alice"].CredInfos[0].Iterations != 4096 {
		t.Errorf("%+v, %v", described, err)
	}
	deletions := []kadm.DeleteSCRAM{
		{User: "alice", Mechanism: kadm.ScramSha256}, {User: "nobody", Mechanism: kadm.ScramSha256},
	}
	if all, err := admin.AlterUserSCRAMs(ctx, deletions, nil); err != nil || all["alice"].Err != nil ||
		all["nobody"].Err == nil {
		t.Errorf("%+v, %v", all, err)
	}
	deletedAuth := scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()
	polltest.Until(t, "deleted credentials are rejected", func() bool {
		return errors.Is(logIn(t, addrs[0], deletedAuth, tls), kerr.SaslAuthenticationFailed)
	})
}

// Every node closes the idle connections of a deleted user, even if the name is reused immediately.
// The connections of a user whose password changed remain open.
func TestUserDeletionClosesConnections(t *testing.T) {
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Listener("SASL_PLAINTEXT"))
	admin, ctx := kadm.NewClient(c.Client()), polltest.Context(t)
	check := func(all kadm.AlteredUserSCRAMs, err error) {
		t.Helper()
		if err := errors.Join(err, all.Error()); err != nil {
			t.Fatal(err)
		}
	}
	setPasswords := func(password string) {
		check(admin.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
			{User: "deleted", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
			{User: "rotated", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password},
		}))
	}
	setPasswords("old")
	clients := map[string][]*kgo.Client{}
	for _, address := range c.ListenerAddresses("SASL_PLAINTEXT") {
		for _, user := range []string{"deleted", "rotated"} {
			client := c.Client(kgo.SeedBrokers(address), kgo.ConnIdleTimeout(10*time.Minute),
				kgo.SASL(scram.Auth{User: user, Pass: "old"}.AsSha256Mechanism()))
			polltest.Until(t, "the user logs in", func() bool { return client.Ping(ctx) == nil })
			clients[user] = append(clients[user], client)
		}
	}
	check(admin.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "deleted", Mechanism: kadm.ScramSha256}}, nil))
	setPasswords("new")
	inprocess.AwaitMetadata(t, c) // A node could otherwise pass without having seen the new passwords.
	for id := 1; id <= 3; id++ {
		node := hooks.Node(c.Broker(id))
		polltest.Until(t, "the connection closes", func() bool { return len(node.Connections("User:deleted", 1)) == 0 })
		if len(node.Connections("User:rotated", 1)) == 0 {
			t.Errorf("node %d closed a connection after a password change", id)
		}
	}
	for _, client := range clients["rotated"] {
		if err := client.Ping(ctx); err != nil {
			t.Errorf("after a password change: %v", err)
		}
	}
}

// awaitUser waits until every broker reports the user.
func awaitUser(t *testing.T, c *troupetest.Cluster, user string) {
	t.Helper()
	for _, address := range c.Addresses() {
		admin := kadm.NewClient(c.Client(kgo.SeedBrokers(address)))
		for ctx := polltest.Context(t); ; <-time.After(time.Millisecond) {
			all, err := admin.DescribeUserSCRAMs(ctx, user)
			if err != nil {
				t.Fatal(err)
			}
			if all[user].Err == nil {
				break
			}
		}
	}
	inprocess.AwaitMetadata(t, c)
}

// Active clients reauthenticate on their existing connections (KIP-368).
func TestSASLReauthentication(t *testing.T) {
	longtest.Require(t)
	c, _ := startAuthCluster(t, troupetest.Setting("connections.max.reauth.ms", "3000"))
	client := c.Client(kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...),
		kgo.SASL(plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()))
	ctx := polltest.Context(t)
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if log := c.Log(1); strings.Contains(log, "expired") {
		t.Errorf("a session expired without reauthentication:\n%s", log)
	}
}
