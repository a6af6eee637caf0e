package handler

import (
	"cmp"
	"context"
	"crypto/hmac"
	"encoding/base64"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Version notes
//
//	CreateDelegationToken 3  for somebody else (KIP-373)

// Delegation tokens (KIP-48) let a program hand out to others what it may do itself, for a time.
// What is here are their lives; actors/security/authn logs clients in by them.

var errNoTokens = protocol.Errorf(kerr.DelegationTokenAuthDisabled, "Delegation tokens need %s, the same on every node", configdef.TokenSecret)

// tokens tells why the client may not ask for delegation tokens; nil if it may.
func (c *Call) tokens() *protocol.Error {
	if !c.Connection.Session.MayHaveTokens() {
		return protocol.Errorf(kerr.DelegationTokenRequestNotAllowed, "Delegation tokens are for clients that have proved who they are, and not by one")
	}
	if c.Cluster.Setting(configdef.TokenSecret).Text() == "" {
		return errNoTokens
	}
	return nil
}

// secretOf is the secret of a token.
func (c *Call) secretOf(id string) []byte {
	return authn.DelegationSecret(c.Cluster.Setting(configdef.TokenSecret).Text(), id)
}

// tokenBy finds the token of a secret.
func (c *Call) tokenBy(secret []byte) (metadata.Token, bool) {
	for id, t := range c.Cluster.Image().Tokens {
		if hmac.Equal(secret, c.secretOf(id)) {
			return t, true
		}
	}
	return metadata.Token{}, false
}

func (c *Call) nowMS() int64 { return c.Cluster.Runtime().Now().UnixMilli() }

// after returns a moment some time from now: as long as the setting says, or as the client asks for
// if that is shorter.
func (c *Call) after(now int64, name string, requested int64) int64 {
	life := intSetting(c.Cluster, name)
	if requested > 0 {
		life = min(life, requested)
	}
	return sum(now, life)
}

// sum is at most the largest number.
func sum(now, ms int64) int64 {
	if now > math.MaxInt64-ms {
		return math.MaxInt64
	}
	return now + ms
}

func createDelegationToken(c *Call) {
	request := c.Body.(*kmsg.CreateDelegationTokenRequest)
	r := request.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	t, err := c.newToken(request)
	answer := func(err error) {
		owner, _ := authz.ParsePrincipal(t.Owner)
		r.PrincipalType, r.PrincipalName = owner.Type, owner.Name
		r.TokenRequesterPrincipalType, r.TokenRequesterPrincipalName = c.Principal().Type, c.Principal().Name
		r.IssueTimestamp, r.ExpiryTimestamp, r.MaxTimestamp, r.HMAC = -1, -1, -1, []byte{}
		if r.ErrorCode = protocol.Code(err); err == nil {
			r.IssueTimestamp, r.ExpiryTimestamp, r.MaxTimestamp = t.Issued, t.Expires, t.MaxExpiry
			r.TokenID, r.HMAC = t.ID, c.secretOf(t.ID)
		}
		c.Respond(r)
	}
	if err != nil {
		answer(err)
		return
	}
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(alterTimeoutMS)
		defer cancel()
		answer(submitCommand(ctx, c.Cluster, metadata.Command{AlterTokens: &metadata.AlterTokens{Create: []metadata.Token{t}}}))
	})
}

// newToken makes the token that a request is for; the owner is known with an error, too.
func (c *Call) newToken(request *kmsg.CreateDelegationTokenRequest) (t metadata.Token, err *protocol.Error) {
	owner := c.Principal()
	if name := request.OwnerPrincipalName; name != nil && *name != "" {
		owner = authz.Principal{Name: *name}
		if request.OwnerPrincipalType != nil {
			owner.Type = *request.OwnerPrincipalType
		}
	}
	t.Owner, t.Requester = owner.String(), c.Principal().String()
	names := []string{owner.Type}
	for _, r := range request.Renewers {
		names = append(names, r.PrincipalType)
		t.Renewers = append(t.Renewers, authz.Principal{Type: r.PrincipalType, Name: r.PrincipalName}.String())
	}
	err = c.tokens()
	switch {
	case err != nil && err != errNoTokens:
		return t, err
	case owner != c.Principal() && !c.authorize(authz.CreateTokens, authz.User, t.Owner):
		return t, protocol.Errorf(kerr.DelegationTokenAuthorizationFailed, "Delegation Token authorization failed.")
	case slices.ContainsFunc(names, func(kind string) bool { return kind != authz.Anonymous.Type }):
		return t, protocol.Errorf(kerr.InvalidPrincipalType, "Delegation tokens are for users")
	case err != nil:
		return t, err
	}
	t.ID, t.Issued = newTokenID(), c.nowMS()
	t.MaxExpiry = c.after(t.Issued, "delegation.token.max.lifetime.ms", request.MaxLifetimeMillis)
	t.Expires = min(t.MaxExpiry, c.after(t.Issued, "delegation.token.expiry.time.ms", 0))
	return t, t.CheckSize()
}

func newTokenID() string {
	id := newID()
	return base64.RawURLEncoding.EncodeToString(id[:])
}

// withToken calls f, on another goroutine, with the token of a secret, and with why the client may
// not prolong and end it; anybodys if it asks to end it whoever owns it.
func (c *Call) withToken(secret []byte, anybodys bool, f func(context.Context, metadata.Token, error)) {
	rejected := c.tokens() // here: the session belongs to the connection's reader
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(alterTimeoutMS)
		defer cancel()
		if rejected != nil {
			f(ctx, metadata.Token{}, rejected)
			return
		}
		t, err := c.renewable(ctx, secret, anybodys)
		f(ctx, t, err)
	})
}

// renewable finds a token that the client may prolong and end. It may just have been made or
// prolonged by way of another node. Unlike in Kafka, who may delete users may also end any token,
// if they say so: else nobody could lock out who has one.
func (c *Call) renewable(ctx context.Context, secret []byte, anybodys bool) (t metadata.Token, err error) {
	if err := c.Cluster.Image().RequireExtended("Delegation tokens"); err != nil {
		return t, err
	}
	if err := syncMetadata(ctx, c.Cluster); err != nil {
		return t, err
	}
	t, ok := c.tokenBy(secret)
	if !ok {
		return t, protocol.Errorf(kerr.DelegationTokenNotFound, "There is no such token")
	}
	if !t.CanBeRenewedBy(c.Principal().String()) && (!anybodys || c.AuthorizeCluster(authz.Alter) != nil) {
		return t, protocol.Errorf(kerr.DelegationTokenOwnerMismatch, "Neither owner nor renewer of the token")
	}
	return t, nil
}

var errTokenExpired = protocol.Errorf(kerr.DelegationTokenExpired, "The token has expired")

func renewDelegationToken(c *Call) {
	request := c.Body.(*kmsg.RenewDelegationTokenRequest)
	r := request.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	c.withToken(request.HMAC, false, func(ctx context.Context, t metadata.Token, err error) {
		now := c.nowMS()
		if t.ID != "" && !t.IsValidAt(now) {
			err = errTokenExpired
		}
		until := min(t.MaxExpiry, c.after(now, "delegation.token.expiry.time.ms", request.RenewTimeMillis))
		if err == nil {
			err = submitCommand(ctx, c.Cluster, metadata.Command{AlterTokens: &metadata.AlterTokens{Expire: map[string]int64{t.ID: until}}})
		}
		if r.ErrorCode, r.ExpiryTimestamp = protocol.Code(err), until; err != nil {
			r.ExpiryTimestamp = -1
		}
		c.Respond(r)
	})
}

// expireDelegationToken ends a token, at once for a negative time.
func expireDelegationToken(c *Call) {
	request := c.Body.(*kmsg.ExpireDelegationTokenRequest)
	r := request.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	c.withToken(request.HMAC, request.ExpiryPeriodMillis == protocol.ForceExpireTokenMS, func(ctx context.Context, t metadata.Token, err error) {
		until, command := c.nowMS(), metadata.AlterTokens{Delete: []string{t.ID}}
		if request.ExpiryPeriodMillis >= 0 {
			if err == nil && !t.IsValidAt(until) {
				err = errTokenExpired
			}
			until = min(t.MaxExpiry, sum(until, request.ExpiryPeriodMillis))
			command = metadata.AlterTokens{Expire: map[string]int64{t.ID: until}}
		}
		if err == nil {
			err = submitCommand(ctx, c.Cluster, metadata.Command{AlterTokens: &command})
		}
		if r.ErrorCode, r.ExpiryTimestamp = protocol.Code(err), until; err != nil {
			r.ExpiryTimestamp = -1
		}
		c.Respond(r)
	})
}

// describeDelegationToken tells of tokens, with their secrets, whom they belong to and who may
// describe them: those of the owners that are asked for, all for null.
func describeDelegationToken(c *Call) {
	request := c.Body.(*kmsg.DescribeDelegationTokenRequest)
	r := request.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	if err := c.tokens(); err != nil {
		r.ErrorCode = err.Kafka.Code
		c.Respond(r)
		return
	}
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(alterTimeoutMS)
		defer cancel()
		// who ends the tokens of a user would miss one that was just made by way of another node
		if err := syncMetadata(ctx, c.Cluster); err != nil {
			r.ErrorCode = err.Kafka.Code
		} else {
			r.TokenDetails = c.describeTokens(request)
		}
		c.Respond(r)
	})
}

func (c *Call) describeTokens(request *kmsg.DescribeDelegationTokenRequest) (details []kmsg.DescribeDelegationTokenResponseTokenDetail) {
	owners := make(map[string]bool)
	for _, o := range request.Owners {
		owners[authz.Principal{Type: o.PrincipalType, Name: o.PrincipalName}.String()] = true
	}
	all := c.Cluster.Image().Tokens
	for _, id := range slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(cmp.Compare(all[a].Issued, all[b].Issued), cmp.Compare(a, b)) }) {
		t := all[id]
		if (request.Owners == nil || t.InvolvesAny(owners)) && (t.Involves(c.Principal().String()) || c.isAllowed(authz.Describe, authz.DelegationToken, id) || c.isAllowed(authz.DescribeTokens, authz.User, t.Owner)) {
			details = append(details, c.describeToken(t))
		}
	}
	return details
}

func (c *Call) describeToken(t metadata.Token) kmsg.DescribeDelegationTokenResponseTokenDetail {
	out := kmsg.NewDescribeDelegationTokenResponseTokenDetail()
	owner, _ := authz.ParsePrincipal(t.Owner) // as it was written
	requester, _ := authz.ParsePrincipal(t.Requester)
	out.PrincipalType, out.PrincipalName, out.TokenRequesterPrincipalType, out.TokenRequesterPrincipalName = owner.Type, owner.Name, requester.Type, requester.Name
	out.IssueTimestamp, out.ExpiryTimestamp, out.MaxTimestamp, out.TokenID, out.HMAC = t.Issued, t.Expires, t.MaxExpiry, t.ID, c.secretOf(t.ID)
	for _, name := range t.Renewers {
		p, _ := authz.ParsePrincipal(name)
		out.Renewers = append(out.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: p.Type, PrincipalName: p.Name})
	}
	return out
}
