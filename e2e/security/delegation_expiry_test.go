package security

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// awaitConnection returns an authenticated connection to the first node, retrying as needed.
func (c tokenCluster) awaitConnection(auth sasl.Mechanism) *kgo.Broker {
	c.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(c.addrs[0]), kgo.SASL(auth))
	if err != nil {
		c.Fatal(err)
	}
	c.Cleanup(client.Close)
	node := client.SeedBrokers()[0]
	polltest.Until(c, "authentication succeeds", func() bool { return c.isResponsive(node) })
	return node
}

func (c tokenCluster) isResponsive(node *kgo.Broker) bool {
	_, err := node.Request(c.Context(), kmsg.NewPtrMetadataRequest())
	return err == nil
}

// A connection is closed when its token is removed or reaches a shortened expiry time.
func TestTokenExpiryClosesConnections(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	for _, after := range []time.Duration{-time.Millisecond, time.Millisecond} {
		token, err := s.users["bob"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		if err != nil {
			t.Fatal(err)
		}
		inprocess.AwaitMetadata(t, s.cluster)

		node := s.awaitConnection(tokenAuth(token).AsSha256Mechanism())
		if _, err := s.users["bob"].ExpireDelegationToken(ctx, token.HMAC, after); err != nil {
			t.Fatal(err)
		}
		polltest.Until(t, "connection is closed after token expiry", func() bool { return !s.isResponsive(node) })
	}
}

// A principal with ALTER on the cluster can force-expire any token but cannot extend it. A standard
// expiry request from a non-owner is rejected, as in Kafka.
func TestAdminCanForceTokenExpiry(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	token, err := s.users["bob"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	inprocess.AwaitMetadata(t, s.cluster)

	// kadm replaces every negative period with -1.
	forceExpire := func(user, password string) error {
		request := kmsg.NewPtrExpireDelegationTokenRequest()
		request.HMAC, request.ExpiryPeriodMillis = token.HMAC, protocol.ForceExpireTokenMS
		response, err := request.RequestWith(ctx, s.awaitConnection(plain.Auth{User: user, Pass: password}.AsMechanism()))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(response.ErrorCode)
	}
	unprivilegedErr := forceExpire("carol", "c")
	_, standardExpireErr := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond)
	_, extendErr := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, 48*time.Hour)
	_, renewErr := s.users["alice"].RenewDelegationToken(ctx, token.HMAC, time.Hour)
	for i, err := range []error{unprivilegedErr, standardExpireErr, extendErr, renewErr} {
		if !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
			t.Errorf("%d: %v", i, err)
		}
	}
	if err := forceExpire("alice", "a"); err != nil {
		t.Fatal(err)
	}
	polltest.Until(t, "expired token is rejected", func() bool {
		return logIn(t, s.addrs[0], tokenAuth(token).AsSha256Mechanism()) != nil
	})
}

// A deleted user cannot create a token on an existing connection, which would allow new
// connections.
func TestDeletedUserCannotCreateToken(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	alter := func(deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) {
		t.Helper()
		done, err := s.users["alice"].AlterUserSCRAMs(ctx, deletions, upserts)
		if err = errors.Join(err, done.Error()); err != nil {
			t.Fatal(err)
		}
		inprocess.AwaitMetadata(t, s.cluster)
	}
	createToken := func(node *kgo.Broker) error {
		resp, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(ctx, node)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	alter(nil, []kadm.UpsertSCRAM{{User: "dave", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "d"}})
	open := []*kgo.Broker{
		s.awaitConnection(scram.Auth{User: "dave", Pass: "d"}.AsSha256Mechanism()),
		s.awaitConnection(plain.Auth{User: "dave", Pass: "d"}.AsMechanism()),
	}
	if err := errors.Join(createToken(open[0]), createToken(open[1])); err != nil {
		t.Fatal(err)
	}
	alter([]kadm.DeleteSCRAM{{User: "dave", Mechanism: kadm.ScramSha256}}, nil)
	polltest.Until(t, "deleted user is rejected", func() bool {
		return logIn(t, s.addrs[0], scram.Auth{User: "dave", Pass: "d"}.AsSha256Mechanism()) != nil
	})
	for i, node := range open {
		if err := createToken(node); err == nil || s.isResponsive(node) {
			t.Errorf("connection %d: got %v, want a closed connection", i, err)
		}
	}
}

// Deleting the last credential ends the tokens that a user owns or created, even if the caller
// cannot list tokens.
func TestDeletingUserDeletesItsTokens(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	alter := func(deletions []kadm.DeleteSCRAM, upserts []kadm.UpsertSCRAM) {
		t.Helper()
		done, err := s.users["nobody"].AlterUserSCRAMs(ctx, deletions, upserts)
		if err = errors.Join(err, done.Error()); err != nil {
			t.Fatal(err)
		}
		inprocess.AwaitMetadata(t, s.cluster)
	}
	set := func(m kadm.ScramMechanism) []kadm.UpsertSCRAM {
		return []kadm.UpsertSCRAM{{User: "alice", Mechanism: m, Iterations: 4096, Password: "a"}}
	}
	create := func(requester string, request kadm.CreateDelegationToken) kadm.DelegationToken {
		t.Helper()
		token, err := s.users[requester].CreateDelegationToken(ctx, request)
		if err != nil {
			t.Fatal(err)
		}
		return token
	}
	isValid := func(token kadm.DelegationToken) bool {
		return logIn(t, s.addrs[0], tokenAuth(token).AsSha256Mechanism()) == nil
	}

	owned := create("alice", kadm.CreateDelegationToken{})
	requested := create("alice", kadm.CreateDelegationToken{Owner: &kadm.Principal{Type: "User", Name: "carol"}})
	renewable := create("bob", kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Type: "User", Name: "alice"}}})
	alter(nil, set(kadm.ScramSha256))
	alter([]kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}, set(kadm.ScramSha512))
	alter(nil, set(kadm.ScramSha256))
	alter([]kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha512}}, nil)
	if !isValid(owned) {
		t.Error("a change of the mechanism ended the user's token")
	}

	alter([]kadm.DeleteSCRAM{{User: "alice", Mechanism: kadm.ScramSha256}}, nil)

	if isValid(owned) {
		t.Error("the token that the deleted user owns is still valid")
	}
	if isValid(requested) {
		t.Error("the token that the deleted user created is still valid")
	}
	if !isValid(renewable) {
		t.Error("the token of another user is no longer valid")
	}
}

// A wrong clock on the metadata leader affects neither the creation, the use nor the deletion of tokens.
func TestTokensExpireByClusterTime(t *testing.T) {
	for _, skew := range []time.Duration{48 * time.Hour, -48 * time.Hour} {
		s, ctx := startTokenCluster(t), polltest.Context(t)
		id := int(hooks.Node(s.cluster.Broker(1)).MetaLeader())
		s.addrs = s.addrs[id-1 : id]
		s.cluster.SkewClock(id, skew)
		polltest.Until(t, "the node has measured its skew", func() bool {
			return strings.Contains(s.cluster.Log(id), "differs from cluster time")
		})
		connection := s.awaitConnection(plain.Auth{User: "bob", Pass: "b"}.AsMechanism())
		create := func(lifetime time.Duration) kadm.DelegationToken {
			request := kmsg.NewPtrCreateDelegationTokenRequest()
			request.MaxLifetimeMillis = lifetime.Milliseconds()
			r, err := request.RequestWith(ctx, connection)
			if err != nil || r.ErrorCode != 0 || time.Since(time.UnixMilli(r.IssueTimestamp)).Abs() > time.Hour {
				t.Fatalf("skew %s: got %+v (%v), want a token that was issued now", skew, r, err)
			}
			return kadm.DelegationToken{TokenID: r.TokenID, HMAC: r.HMAC}
		}
		valid, expired := create(time.Hour), create(time.Millisecond)
		polltest.Until(t, "only the expired token is deleted", func() bool {
			tokens := hooks.Node(s.cluster.Broker(id)).Image().Tokens
			return tokens[valid.TokenID].ID != "" && tokens[expired.TokenID].ID == ""
		})
		s.awaitConnection(tokenAuth(valid).AsSha256Mechanism())
	}
}
