package security

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Tokens signed with cached keys remain valid during issuer key rotation and outages. A new key is
// accepted once the broker can fetch it.
func TestIssuerRotatesAndFails(t *testing.T) {
	longtest.Require(t)
	i := oauthserver.Start(t)
	options := []troupetest.Option{troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "OAUTHBEARER"),
		troupetest.Setting("connection.failed.authentication.delay.ms", "10")}
	for name, value := range i.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	addrs := inprocess.Start(t, options...).ListenerAddresses("SASL_PLAINTEXT")
	token := func() sasl.Mechanism { return oauth.Auth{Token: i.Token("alice")}.AsMechanism() }
	authenticates := func(auth sasl.Mechanism) bool {
		err := logIn(t, addrs[0], auth)
		if err != nil && !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Fatal(err)
		}
		return err == nil
	}
	awaitLogin := func(auth sasl.Mechanism) {
		t.Helper()
		polltest.Until(t, "the published signing key is fetched", func() bool { return authenticates(auth) })
	}
	first := token()
	awaitLogin(first)
	i.Rotate()
	second := token()
	awaitLogin(second)
	checkProduceConsume(t, addrs, kgo.SASL(second))
	i.SetDown(true)
	i.Rotate()
	third := token()
	if authenticates(third) {
		t.Error("token with an unknown signing key was accepted")
	}
	if !authenticates(first) || !authenticates(second) {
		t.Error("token with a cached signing key was rejected during the issuer outage")
	}
	i.SetDown(false)
	awaitLogin(third)
}
