package validreq

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// User is who the hostile clients are: only who has proved it may have delegation tokens.
const (
	User     = "mallory"
	Password = "m"
)

// proof is what PLAIN sends.
var proof = []byte("\x00" + User + "\x00" + Password)

// greet opens a connection and names the mechanism, and no more: who is at the door has yet to be
// proved.
func (l *link) greet(ctx context.Context) error {
	if err := l.connect(ctx); err != nil {
		return err
	}
	r := kmsg.NewPtrSASLHandshakeRequest()
	r.Version, r.Mechanism = 1, "PLAIN"
	return l.accepted(r)
}

// login proves who the client is.
func (l *link) login() error {
	r := kmsg.NewPtrSASLAuthenticateRequest()
	r.Version, r.SASLAuthBytes = 2, proof
	return l.accepted(r)
}

func (l *link) accepted(r kmsg.Request) error {
	answer, err := l.exchange(r)
	if err == nil {
		err = refusal(answer)
	}
	return err
}

// waysOfLogins are those of who comes in, and of who has tokens for others to come in.
var waysOfLogins = map[kmsg.Key][]Way{
	kmsg.SASLHandshake: {
		by("", func(h *Client, r *kmsg.SASLHandshakeRequest) error {
			h.Close()
			r.Mechanism = "PLAIN"
			return h.connect(h.ctx)
		}),
	},
	kmsg.SASLAuthenticate: {
		by("", func(h *Client, r *kmsg.SASLAuthenticateRequest) error {
			h.Close()
			r.SASLAuthBytes = proof
			return h.greet(h.ctx)
		}),
	},
	kmsg.CreateDelegationToken: {
		by("", func(_ *Client, r *kmsg.CreateDelegationTokenRequest) error {
			r.Renewers[0].PrincipalType, r.MaxLifetimeMillis = "User", -1
			return nil
		}),
	},
	kmsg.RenewDelegationToken: {
		by("", func(h *Client, r *kmsg.RenewDelegationTokenRequest) (err error) {
			r.RenewTimeMillis = -1
			r.HMAC, err = h.token()
			return err
		}),
	},
	kmsg.ExpireDelegationToken: {
		by("", func(h *Client, r *kmsg.ExpireDelegationTokenRequest) (err error) {
			r.ExpiryPeriodMillis = -1
			r.HMAC, err = h.token()
			return err
		}),
	},
	kmsg.DescribeDelegationToken: {
		by("", func(h *Client, r *kmsg.DescribeDelegationTokenRequest) error {
			r.Owners[0].PrincipalType, r.Owners[0].PrincipalName = "User", User
			_, err := h.token()
			return err
		}),
	},
}

// token makes a delegation token that ends in a minute, and returns what renews it.
func (h *Client) token() ([]byte, error) {
	r := kmsg.NewPtrCreateDelegationTokenRequest()
	r.Version, r.MaxLifetimeMillis = 3, 60_000
	answer, err := h.Ask(r)
	if err != nil {
		return nil, err
	}
	return answer.(*kmsg.CreateDelegationTokenResponse).HMAC, nil
}
