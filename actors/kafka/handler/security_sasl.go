package handler

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol"
)

// Version notes
//
//	SaslHandshake 0     raw SASL tokens follow, which actors/kafka/server reads
//	SaslAuthenticate 1  session lifetime (KIP-368)

// saslHandshake selects the SASL mechanism. On a listener without SASL it returns
// ILLEGAL_SASL_STATE, like Kafka, so that the client can report the misconfiguration.
func saslHandshake(c *Call) {
	request := c.Body.(*kmsg.SASLHandshakeRequest)
	r := request.ResponseKind().(*kmsg.SASLHandshakeResponse)
	r.ErrorCode = kerr.IllegalSaslState.Code
	r.SupportedMechanisms = []string{}

	if session := c.Connection.Session; session != nil {
		if err := session.CheckMechanism(request.Mechanism); err != nil {
			// KafkaJS tries its next bootstrap server only after a reset.
			c.CloseConnection(fmt.Errorf("%w: %w", server.ErrUnavailable, err))
			return
		}

		r.ErrorCode = 0
		var err *kerr.Error
		r.SupportedMechanisms, err = session.Handshake(request.Mechanism, request.Version)
		if err != nil {
			r.ErrorCode = err.Code
		}
	}
	c.Respond(r)
}

// saslAuthenticate processes one SASL token during authentication or re-authentication.
func saslAuthenticate(c *Call) {
	request := c.Body.(*kmsg.SASLAuthenticateRequest)
	r := request.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	r.SASLAuthBytes = []byte{}

	session := c.Connection.Session
	if session == nil {
		r.ErrorCode = kerr.IllegalSaslState.Code
		r.ErrorMessage = kmsg.StringPtr(
			"this listener does not use SASL authentication: set the client's security.protocol to PLAINTEXT")
		c.Respond(r)
		return
	}

	// A password check can block, but it must run on the reader goroutine, which owns the session
	// and assigns the resulting principal to the next request.
	result, err := session.Authenticate(request.SASLAuthBytes)
	if err != nil {
		c.CloseConnection(err)
		return
	}
	c.Connection.From.Principal = session.Principal()
	c.Connection.From.Groups = session.Groups()

	if result.Err != nil {
		r.ErrorCode = result.Err.Kafka.Code
		r.ErrorMessage = protocol.Detail(result.Err)
	}
	if result.Token != nil {
		r.SASLAuthBytes = result.Token
	}
	r.SessionLifetimeMillis = result.Lifetime.Milliseconds()

	c.pending.Throttle(result.Delay, 0)
	c.Respond(r)
}
