package handler

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Version notes
//
//	SaslHandshake 0     tokens follow without a request around them: actors/kafka/server reads them
//	SaslAuthenticate 1  tells how long the login holds (KIP-368)

// saslHandshake lets a client choose a mechanism. One that is set up for SASL on a listener without
// it is answered as by Kafka, so that it can tell its user.
func saslHandshake(c *Call) {
	request := c.Body.(*kmsg.SASLHandshakeRequest)
	r := request.ResponseKind().(*kmsg.SASLHandshakeResponse)
	r.ErrorCode, r.SupportedMechanisms = kerr.IllegalSaslState.Code, []string{}
	if session := c.Connection.Session; session != nil {
		r.ErrorCode = 0
		var err *kerr.Error
		if r.SupportedMechanisms, err = session.Handshake(request.Mechanism, request.Version); err != nil {
			r.ErrorCode = err.Code
		}
	}
	c.Respond(r)
}

// saslAuthenticate takes a token of a client that logs in, or renews its login.
func saslAuthenticate(c *Call) {
	request := c.Body.(*kmsg.SASLAuthenticateRequest)
	r := request.ResponseKind().(*kmsg.SASLAuthenticateResponse)
	r.SASLAuthBytes = []byte{}
	session := c.Connection.Session
	if session == nil {
		r.ErrorCode = kerr.IllegalSaslState.Code
		r.ErrorMessage = kmsg.StringPtr("this listener asks for no authentication: set the client's security.protocol to PLAINTEXT")
		c.Respond(r)
		return
	}
	answer, err := session.Authenticate(request.SASLAuthBytes)
	if err != nil {
		c.CloseConnection(err)
		return
	}
	c.Connection.From.Principal = session.Principal()
	if answer.Err != nil {
		r.ErrorCode, r.ErrorMessage = answer.Err.Kafka.Code, protocol.Detail(answer.Err)
	}
	if answer.Token != nil {
		r.SASLAuthBytes = answer.Token
	}
	r.SessionLifetimeMillis = answer.Lifetime.Milliseconds()
	c.pending.Throttle(answer.Delay, 0)
	c.Respond(r)
}
