package validreq

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Credentials of the fuzzing clients. The delegation token APIs require authentication.
const (
	User     = "mallory"
	Password = "m"
)

// plainCredentials is the SASL/PLAIN message for User.
var plainCredentials = []byte("\x00" + User + "\x00" + Password)

// handshake connects and selects SASL/PLAIN without authenticating.
func (c *connection) handshake(ctx context.Context) error {
	if err := c.connect(ctx); err != nil {
		return err
	}
	r := kmsg.NewPtrSASLHandshakeRequest()
	r.Version = 1
	r.Mechanism = "PLAIN"
	return c.exchangeAndCheck(r)
}

// login sends the credentials.
func (c *connection) login() error {
	r := kmsg.NewPtrSASLAuthenticateRequest()
	r.Version = 2
	r.SASLAuthBytes = plainCredentials
	return c.exchangeAndCheck(r)
}

func (c *connection) exchangeAndCheck(r kmsg.Request) error {
	resp, err := c.exchange(r)
	if err == nil {
		err = responseError(resp)
	}
	return err
}

// authVariants covers the SASL and delegation token APIs.
var authVariants = map[kmsg.Key][]Variant{
	kmsg.SASLHandshake: {
		newVariant("", func(h *Client, r *kmsg.SASLHandshakeRequest) error {
			h.Close()
			r.Mechanism = "PLAIN"
			return h.connect(h.ctx)
		}),
	},
	kmsg.SASLAuthenticate: {
		newVariant("", func(h *Client, r *kmsg.SASLAuthenticateRequest) error {
			h.Close()
			r.SASLAuthBytes = plainCredentials
			return h.handshake(h.ctx)
		}),
	},
	kmsg.CreateDelegationToken: {
		newVariant("", func(_ *Client, r *kmsg.CreateDelegationTokenRequest) error {
			r.Renewers[0].PrincipalType = "User"
			r.MaxLifetimeMillis = -1
			return nil
		}),
	},
	kmsg.RenewDelegationToken: {
		newVariant("", func(h *Client, r *kmsg.RenewDelegationTokenRequest) (err error) {
			r.RenewTimeMillis = -1
			r.HMAC, err = h.createToken()
			return err
		}),
	},
	kmsg.ExpireDelegationToken: {
		newVariant("", func(h *Client, r *kmsg.ExpireDelegationTokenRequest) (err error) {
			r.ExpiryPeriodMillis = -1
			r.HMAC, err = h.createToken()
			return err
		}),
	},
	kmsg.DescribeDelegationToken: {
		newVariant("", func(h *Client, r *kmsg.DescribeDelegationTokenRequest) error {
			r.Owners[0].PrincipalType = "User"
			r.Owners[0].PrincipalName = User
			_, err := h.createToken()
			return err
		}),
	},
}

// createToken creates a delegation token with a one-minute lifetime and returns its HMAC.
func (c *Client) createToken() ([]byte, error) {
	r := kmsg.NewPtrCreateDelegationTokenRequest()
	r.Version = 3
	r.MaxLifetimeMillis = 60_000
	resp, err := c.Do(r)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.CreateDelegationTokenResponse).HMAC, nil
}
