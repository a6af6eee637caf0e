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

	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// Users of the cluster log in by every mechanism with passwords, at any of its nodes, and no more
// once they are deleted. The first of them come from a file.
func TestUsers(t *testing.T) {
	ca := newTestCA(t)
	first := ca.write("first", []byte("root:first secret\n"))
	c := troupetest.Start(t, append(ca.brokerOptions(), troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_SSL"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"), troupetest.Setting("sasl.scram.first.users.file", first),
		troupetest.Setting("connection.failed.authentication.delay.ms", "10"),
	)...)
	at, tls := c.ListenerAddresses("SASL_SSL"), kgo.DialTLSConfig(ca.clientTLSConfig())
	awaitUser(t, c, "root")
	root := c.Client(kgo.SeedBrokers(at...), tls, kgo.SASL(scram.Auth{User: "root", Pass: "first secret"}.AsSha512Mechanism()))
	admin, ctx := kadm.NewClient(root), within(t, patience)
	var set []kadm.UpsertSCRAM
	for _, by := range []kadm.ScramMechanism{kadm.ScramSha256, kadm.ScramSha512} {
		set = append(set, kadm.UpsertSCRAM{User: "alice", Mechanism: by, Iterations: 4096, Password: "secret"})
	}
	if all, err := admin.AlterUserSCRAMs(ctx, nil, set); err != nil || all["alice"].Err != nil {
		t.Fatal(all, err)
	}
	for name, by := range map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: "alice", Pass: "secret"}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: "alice", Pass: "secret"}.AsSha512Mechanism(),
	} {
		t.Run(name, func(t *testing.T) { works(t, at, tls, kgo.SASL(by)) })
	}
	described, err := admin.DescribeUserSCRAMs(ctx)
	if err != nil || len(described) != 2 || len(described["alice"].CredInfos) != 2 || described["alice"].CredInfos[0].Iterations != 4096 {
		t.Errorf("%+v, %v", described, err)
	}
	gone := []kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}, {User: "nobody", Mechanism: kadm.ScramSha256}}
	if all, err := admin.AlterUserSCRAMs(ctx, gone, nil); err != nil || all["alice"].Err != nil || all["nobody"].Err == nil {
		t.Errorf("%+v, %v", all, err)
	}
	was := scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()
	for deadline := time.Now().Add(patience); !errors.Is(logIn(t, at[0], was, tls), kerr.SaslAuthenticationFailed); <-time.After(time.Millisecond) {
		if time.Now().After(deadline) { // the node has heard of it by then
			t.Fatal("who was deleted logs in")
		}
	}
}

// awaitUser waits until every broker knows a user.
func awaitUser(t *testing.T, c *troupetest.Cluster, user string) {
	t.Helper()
	for _, address := range c.Addresses() {
		admin := kadm.NewClient(c.Client(kgo.SeedBrokers(address)))
		for ctx := within(t, patience); ; <-time.After(time.Millisecond) {
			all, err := admin.DescribeUserSCRAMs(ctx, user)
			if err != nil {
				t.Fatal(err)
			}
			if all[user].Err == nil {
				break
			}
		}
	}
}

// Logins are renewed on the same connections while clients work (KIP-368).
func TestLoginsAreRenewed(t *testing.T) {
	c, _ := startAuthCluster(t, troupetest.Setting("connections.max.reauth.ms", "3000"))
	client := c.Client(kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...), kgo.SASL(plain.Auth{User: "alice", Pass: "planted-secret"}.AsMechanism()))
	ctx := within(t, patience)
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if log := c.Log(1); strings.Contains(log, "expired") {
		t.Errorf("a login was not renewed:\n%s", log)
	}
}
