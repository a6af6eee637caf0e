package security

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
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
	polltest.Until(t, "a token with an unknown key gets a retriable failure", func() bool {
		err := logIn(t, addrs[0], third)
		if err == nil {
			t.Fatal("token with an unknown signing key was accepted")
		}
		return !errors.Is(err, kerr.SaslAuthenticationFailed)
	})
	if !authenticates(first) || !authenticates(second) {
		t.Error("token with a cached signing key was rejected during the issuer outage")
	}
	i.SetDown(false)
	polltest.Until(t, "the new key is fetched", func() bool { return logIn(t, addrs[0], third) == nil })
}

func TestRestartDuringIssuerOutage(t *testing.T) {
	i := oauthserver.Start(t)
	options := []troupetest.Option{
		troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,OAUTHBEARER"),
		troupetest.Setting("sasl.jaas.config", `PlainLoginModule required user_alice="secret";`),
	}
	for name, value := range i.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	addrs := c.ListenerAddresses("SASL_PLAINTEXT")
	token := oauth.Auth{Token: i.Token("alice")}.AsMechanism()
	areAllReady := func() bool {
		return errors.Join(c.Broker(1).CheckReady(), c.Broker(2).CheckReady(), c.Broker(3).CheckReady()) == nil
	}
	polltest.Until(t, "all nodes are ready", areAllReady)

	i.SetDown(true)
	c.Restart(1)
	if err := c.Broker(1).CheckReady(); !strings.Contains(fmt.Sprint(err), "OAuth signing keys") {
		t.Errorf("got readiness %v, want an error about the missing keys", err)
	}
	// The node resets a connection only before its response to SaslHandshake.
	if err := logIn(t, addrs[0], token); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("got %v for a valid token, want a reset connection", err)
	}
	polltest.Until(t, "the missing keys block the next restart", func() bool {
		blockers := hooks.Node(c.Broker(2)).StopBlockers(t.Context(), 2)
		return strings.Contains(fmt.Sprint(blockers), "not ready")
	})

	// Other mechanisms work even if no node has the keys.
	c.Restart(2)
	c.Restart(3)
	checkProduceConsume(t, addrs, kgo.SASL(plain.Auth{User: "alice", Pass: "secret"}.AsMechanism()))

	i.SetDown(false)
	polltest.Until(t, "all nodes are ready again", areAllReady)
	if err := logIn(t, addrs[0], token); err != nil {
		t.Errorf("after the outage: %v", err)
	}
}

func TestOAuthOnlyListenerRefusesConnectionsWithoutKeys(t *testing.T) {
	i := oauthserver.Start(t)
	options := []troupetest.Option{
		troupetest.Listener("SASL_PLAINTEXT"), troupetest.Setting("sasl.enabled.mechanisms", "OAUTHBEARER"),
		troupetest.Setting("listener.name.sasl_plaintext.proxy.protocol.addresses", "127.0.0.1"),
	}
	for name, value := range i.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	address := c.ListenerAddresses("SASL_PLAINTEXT")[0]
	token := oauth.Auth{Token: i.Token("alice")}.AsMechanism()

	// A port that opens late must also accept the PROXY protocol.
	proxied := kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, address)
		if err == nil {
			_, err = fmt.Fprint(conn, "PROXY TCP4 192.0.2.1 192.0.2.2 1000 443\r\n")
		}
		return conn, err
	})
	if err := logIn(t, address, token, proxied); err != nil {
		t.Fatalf("before the outage: %v", err)
	}

	// The second restart stops a node that is still waiting for its keys.
	i.SetDown(true)
	for range 2 {
		c.Restart(1)
		if err := logIn(t, address, token, proxied); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("during the outage: got %v, want a refused connection", err)
		}
	}

	i.SetDown(false)
	polltest.Until(t, "the listener accepts the token", func() bool { return logIn(t, address, token, proxied) == nil })
}
