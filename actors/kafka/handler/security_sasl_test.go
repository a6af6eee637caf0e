package handler

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/security/authn"
)

func TestSASLRejectedOnPlaintextListener(t *testing.T) {
	c := &limitedCluster{newFakeCluster(t, 3), 1000}
	handshake, token := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
	handshake.Version, handshake.Mechanism = 1, "PLAIN"
	if r := callHandler[*kmsg.SASLHandshakeResponse](t, c, saslHandshake,
		handshake); r.ErrorCode != kerr.IllegalSaslState.Code || r.SupportedMechanisms == nil {
		t.Errorf("SaslHandshake: got %+v, want ILLEGAL_SASL_STATE", r)
	}
	token.Version = 2
	if r := callHandler[*kmsg.SASLAuthenticateResponse](t, c, saslAuthenticate,
		token); r.ErrorCode != kerr.IllegalSaslState.Code || r.ErrorMessage == nil || r.SASLAuthBytes == nil {
		t.Errorf("SaslAuthenticate: got %+v, want ILLEGAL_SASL_STATE with a message", r)
	}
}

func TestSASLHandshakeWithoutOAuthKeysResetsOnlyOAuthClients(t *testing.T) {
	issuer := httptest.NewServer(http.NotFoundHandler())
	defer issuer.Close()
	security, err := authn.New(authn.Options{Listeners: []string{"SASL_PLAINTEXT"}, Settings: map[string]string{
		"sasl.enabled.mechanisms":            "SCRAM-SHA-256,OAUTHBEARER",
		"sasl.oauthbearer.jwks.endpoint.url": issuer.URL,
		"sasl.oauthbearer.expected.issuer":   "idp",
		"sasl.oauthbearer.expected.audience": "troupe",
	}})
	if err != nil {
		t.Fatal(err)
	}

	for mechanism, want := range map[string]error{"OAUTHBEARER": server.ErrUnavailable, "SCRAM-SHA-256": nil} {
		session := security.Listener("SASL_PLAINTEXT").NewSession(netip.Addr{}, nil)
		request := &server.Request{
			Body:       &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: mechanism},
			Connection: &server.Connection{Session: session},
		}
		pending := server.NewPending()

		saslHandshake(&Call{Request: request, Cluster: newFakeCluster(t, 3), pending: pending})

		if got := pending.RejectCause(); !errors.Is(got, want) {
			t.Errorf("%s: got rejection %v, want %v", mechanism, got, want)
		}
	}
}
