package security

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// awaitProgress waits until more than 20 additional records have been written.
func (w *writers) awaitProgress() {
	w.t.Helper()
	before := w.written.Load()
	polltest.Until(w.t, "writers make progress", func() bool { return w.written.Load() > before+20 })
}

// Rotating a SCRAM password and an OAuth signing key under load causes no client errors after
// retries.
func TestPasswordsAndKeysChangeUnderLoad(t *testing.T) {
	longtest.Require(t)
	tokens := oauthserver.Start(t)
	options := []troupetest.Option{troupetest.Nodes(3), troupetest.Topic("orders", 3),
		troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"),
		troupetest.Setting("connections.max.reauth.ms", "1000")}
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	admin := kadm.NewClient(c.Client())
	change := func(deletions []kadm.DeleteSCRAM, set ...kadm.UpsertSCRAM) {
		t.Helper()
		if all, err := admin.AlterUserSCRAMs(polltest.Context(t), deletions, set); err != nil ||
			all["alice"].Err != nil {
			t.Fatal(all, err)
		}
		inprocess.AwaitMetadata(t, c)
	}
	newWriters := func(m sasl.Mechanism) *writers {
		return &writers{t: t, opts: []kgo.Opt{kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...), kgo.SASL(m)}}
	}
	awaitLogin := func(m sasl.Mechanism) {
		t.Helper()
		for _, addr := range c.ListenerAddresses("SASL_PLAINTEXT") {
			polltest.Until(t, "credentials are accepted", func() bool { return logIn(t, addr, m) == nil })
		}
	}
	old, next := scram.Auth{User: "alice", Pass: "old"}.AsSha256Mechanism(),
		scram.Auth{User: "alice", Pass: "new"}.AsSha512Mechanism()
	bearer := oauth.Oauth(func(context.Context) (oauth.Auth, error) {
		return oauth.Auth{Token: tokens.Token("bob")}, nil
	})
	bearers := newWriters(bearer)
	defer bearers.start()()

	change(nil, kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "old"})
	awaitLogin(old)
	before, after := newWriters(old), newWriters(next)
	stop := before.start()
	defer stop()
	before.awaitProgress()
	change(nil, kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "new"})
	awaitLogin(next)
	defer after.start()()
	after.awaitProgress()
	stop()
	change([]kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}})
	after.awaitProgress()

	tokens.Rotate()
	bearers.awaitProgress()
	awaitLogin(bearer)   // Ensure that every node caches the key; the writers may have contacted only two.
	tokens.SetDown(true) // Cached keys remain valid.
	bearers.awaitProgress()
	t.Logf("%d, %d and %d records", before.written.Load(), after.written.Load(), bearers.written.Load())
}
