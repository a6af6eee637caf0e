package security

import (
	"context"
	"crypto/tls"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/security/certs"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// writers runs two continuous producers: one reauthenticates on persistent connections, and the
// other reconnects for each record. Only errors that survive client retries are counted.
type writers struct {
	t       *testing.T
	opts    []kgo.Opt
	written atomic.Int64
	failed  atomic.Int64
}

func (w *writers) write(ctx context.Context, client *kgo.Client) {
	err := client.ProduceSync(context.WithoutCancel(ctx), &kgo.Record{Topic: "orders", Value: []byte("x")}).FirstErr()
	if w.written.Add(1); err != nil && w.failed.Add(1) < 5 {
		w.t.Errorf("a record was not written: %v", err)
	}
}

func (w *writers) client() *kgo.Client {
	client, err := kgo.NewClient(w.opts...)
	if err != nil {
		panic(err) // The options are fixed and known to be valid.
	}
	return client
}

// start runs the producers until stop is called.
func (w *writers) start() (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	var all sync.WaitGroup
	all.Go(func() {
		client := w.client()
		defer client.Close()
		for ctx.Err() == nil {
			w.write(ctx, client)
		}
	})
	all.Go(func() {
		for ctx.Err() == nil {
			client := w.client()
			w.write(ctx, client)
			client.Close()
		}
	})
	return func() { cancel(); all.Wait() }
}

// setWriteACL grants or revokes alice's write access to a topic pattern.
func setWriteACL(t *testing.T, c *troupetest.Cluster, name string, kind kmsg.ACLResourcePatternType, allowed bool) {
	t.Helper()
	b := kadm.NewACLs().Allow("User:alice").AllowHosts("*").Topics(name).ResourcePatternType(kind).Operations(
		kmsg.ACLOperationWrite)
	admin, ctx := kadm.NewClient(c.Client()), polltest.Context(t)
	var err error
	if allowed {
		_, err = admin.CreateACLs(ctx, b)
	} else {
		_, err = admin.DeleteACLs(ctx, b)
	}
	if err != nil {
		t.Fatal(err)
	}
	inprocess.AwaitMetadata(t, c)
}

// Rotating the certificate, password and ACLs under load causes no client errors after retries.
func TestRotationUnderLoad(t *testing.T) {
	longtest.Require(t)
	t.Parallel() // Most of the time is spent waiting for file reloads.
	ca := newTestCA(t)
	issue := func() *tls.Certificate {
		_, pair := ca.issue(certs.Request{Name: "broker", Hosts: []string{"127.0.0.1", "localhost"}})
		return &pair
	}
	users := ca.write("users", []byte("alice:old\n"))
	c := inprocess.Start(t,
		append(ca.brokerOptions(), troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_SSL"),
			troupetest.Setting("sasl.enabled.mechanisms", "PLAIN"), troupetest.Setting("sasl.plain.users.file", users),
			troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
			troupetest.Setting("super.users", "User:ANONYMOUS"),
			troupetest.Setting("connections.max.reauth.ms", "2000"),
			troupetest.Setting("connection.failed.authentication.delay.ms", "10"),
		)...)
	setWriteACL(t, c, "orders", kmsg.ACLResourcePatternTypeLiteral, true)
	at := c.ListenerAddresses("SASL_SSL")
	var password atomic.Value
	password.Store("old")
	login := plain.Plain(func(context.Context) (plain.Auth, error) {
		return plain.Auth{User: "alice", Pass: password.Load().(string)}, nil
	})
	w := &writers{
		t:    t,
		opts: []kgo.Opt{kgo.SeedBrokers(at...), kgo.SASL(login), kgo.DialTLSConfig(ca.clientTLSConfig())},
	}
	stop := w.start()
	defer stop()
	polltest.Until(t, "writers make progress", func() bool { return w.written.Load() > 10 })

	next := issue()
	ca.write("users", []byte("alice:old\nalice:new\n"))
	authenticates := func(at, password string) bool {
		return logIn(t, at, plain.Auth{User: "alice", Pass: password}.AsMechanism(),
			kgo.DialTLSConfig(ca.clientTLSConfig())) == nil
	}
	for _, address := range at {
		polltest.Until(t, "new certificate is served", func() bool { return servesCertificate(t, ca, address, next) })
		polltest.Until(t, "new password is accepted", func() bool { return authenticates(address, "new") })
	}
	password.Store("new")
	setWriteACL(t, c, "ord", kmsg.ACLResourcePatternTypePrefixed, true)
	setWriteACL(t, c, "orders", kmsg.ACLResourcePatternTypeLiteral, false)
	ca.write("users", []byte("alice:new\n"))
	for _, address := range at {
		polltest.Until(t, "old password is rejected", func() bool { return !authenticates(address, "old") })
	}
	before := w.written.Load()
	polltest.Until(t, "writers make progress after the rotation", func() bool { return w.written.Load() > before+10 })
	stop()
	t.Logf("%d records, %d errors", w.written.Load(), w.failed.Load())
}

// servesCertificate reports whether the broker presents want.
func servesCertificate(t *testing.T, ca *testCA, address string, want *tls.Certificate) bool {
	t.Helper()
	conn, err := tls.Dial("tcp", address, ca.clientTLSConfig())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return string(conn.ConnectionState().PeerCertificates[0].Raw) == string(want.Certificate[0])
}
