package security

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/e2e/internal/longtest"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// goOn waits until somebody has written some more records.
func (w *writers) goOn() {
	w.t.Helper()
	before := w.written.Load()
	until(w.t, "nothing is written any more", func() bool { return w.written.Load() > before+20 })
}

// A user of SCRAM gets another password, and the issuer of tokens another key, while clients write:
// no client sees an error that its own retries do not absorb.
func TestPasswordsAndKeysChangeUnderLoad(t *testing.T) {
	longtest.Require(t)
	tokens := oauthserver.Start(t)
	options := []troupetest.Option{troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512,OAUTHBEARER"), troupetest.Setting("connections.max.reauth.ms", "1000")}
	for name, value := range tokens.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := troupetest.Start(t, options...)
	admin := kadm.NewClient(c.Client())
	change := func(gone []kadm.DeleteSCRAM, set ...kadm.UpsertSCRAM) {
		t.Helper()
		if all, err := admin.AlterUserSCRAMs(within(t, patience), gone, set); err != nil || all["alice"].Err != nil {
			t.Fatal(all, err)
		}
	}
	by := func(m sasl.Mechanism) *writers {
		return &writers{t: t, opts: []kgo.Opt{kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...), kgo.SASL(m)}}
	}
	known := func(m sasl.Mechanism) {
		t.Helper()
		for _, at := range c.ListenerAddresses("SASL_PLAINTEXT") {
			until(t, "a password does not count", func() bool { return logIn(t, at, m) == nil })
		}
	}
	old, next := scram.Auth{User: "alice", Pass: "old"}.AsSha256Mechanism(), scram.Auth{User: "alice", Pass: "new"}.AsSha512Mechanism()
	bearer := oauth.Oauth(func(context.Context) (oauth.Auth, error) { return oauth.Auth{Token: tokens.Token("bob")}, nil })
	bearers := by(bearer)
	defer bearers.start()()

	change(nil, kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "old"})
	known(old)
	before, after := by(old), by(next)
	stop := before.start()
	defer stop()
	before.goOn()
	change(nil, kadm.UpsertSCRAM{User: "alice", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "new"})
	known(next)
	defer after.start()()
	after.goOn()
	stop()
	change([]kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}})
	after.goOn()

	tokens.Rotate()
	bearers.goOn()
	known(bearer)        // every node has seen the key: the writers may have met but two of them
	tokens.SetDown(true) // who is known goes on
	bearers.goOn()
	t.Logf("%d, %d and %d records", before.written.Load(), after.written.Load(), bearers.written.Load())
}
