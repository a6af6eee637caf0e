package security

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// An issuer takes another key, and goes down: who has a token of a key that is known gets in all
// the while, and one of a new key opens the door as soon as the broker can ask for it.
func TestIssuerRotatesAndFails(t *testing.T) {
	i := oauthserver.Start(t)
	options := []troupetest.Option{troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"), troupetest.Setting("sasl.enabled.mechanisms", "OAUTHBEARER"),
		troupetest.Setting("connection.failed.authentication.delay.ms", "10")}
	for name, value := range i.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	at := troupetest.Start(t, options...).ListenerAddresses("SASL_PLAINTEXT")
	token := func() sasl.Mechanism { return oauth.Auth{Token: i.Token("alice")}.AsMechanism() }
	getsIn := func(by sasl.Mechanism) bool {
		err := logIn(t, at[0], by)
		if err != nil && !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Fatal(err)
		}
		return err == nil
	}
	soon := func(by sasl.Mechanism) {
		t.Helper()
		for deadline := time.Now().Add(patience); !getsIn(by); <-time.After(50 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("a key that the issuer publishes is not fetched")
			}
		}
	}
	first := token()
	soon(first)
	i.Rotate()
	second := token()
	soon(second)
	works(t, at, kgo.SASL(second))
	i.SetDown(true)
	i.Rotate()
	third := token()
	if getsIn(third) {
		t.Error("a token is taken whose key nobody has seen")
	}
	if !getsIn(first) || !getsIn(second) {
		t.Error("while the issuer is down, those that it knows do not get in")
	}
	i.SetDown(false)
	soon(third)
}
