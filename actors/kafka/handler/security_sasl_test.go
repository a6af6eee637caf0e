package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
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
