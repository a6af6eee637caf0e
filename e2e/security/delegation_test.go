package security

import (
	"encoding/base64"
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/actors/client/clienttest"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func tokenAuth(d kadm.DelegationToken) scram.Auth {
	return scram.Auth{User: d.TokenID, Pass: base64.StdEncoding.EncodeToString(d.HMAC), IsToken: true}
}

// tokenCluster is a cluster with delegation tokens enabled and an admin client per user.
type tokenCluster struct {
	*testing.T
	cluster *troupetest.Cluster
	addrs   []string
	super   *kgo.Client
	users   map[string]*kadm.Client
}

func startTokenCluster(t *testing.T) tokenCluster {
	users := newTestCA(t).write("users", []byte("alice:a\nbob:b\ncarol:c\n"))
	c := inprocess.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"),
		troupetest.Setting("sasl.plain.users.file", users),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
		troupetest.Setting(configdef.TokenSecret, "planted-secret"),
		troupetest.Setting("delegation.token.expiry.check.interval.ms", "100"),
		troupetest.Setting("log.retention.check.interval.ms", "100"), // also measures the cluster time
		troupetest.Setting("connection.failed.authentication.delay.ms", "10"),
	)
	at, super := c.ListenerAddresses("SASL_PLAINTEXT"), c.Client()
	all := map[string]*kadm.Client{"nobody": kadm.NewClient(super)}
	for user, password := range map[string]string{"alice": "a", "bob": "b", "carol": "c"} {
		all[user] = kadm.NewClient(c.Client(kgo.SeedBrokers(at...),
			kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())))
	}
	return tokenCluster{t, c, at, super, all}
}

// A delegation token authenticates as its owner on every node until it expires (KIP-48).
func TestDelegationTokens(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	token, err := s.users["alice"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{
		Renewers: []kadm.Principal{{Type: "User", Name: "bob"}}, MaxLifetime: time.Hour,
	})
	if err != nil || token.Owner.Name != "alice" || token.MaxTimestamp.Sub(token.IssueTimestamp) != time.Hour ||
		token.ExpiryTimestamp != token.MaxTimestamp {
		t.Fatalf("%+v, %v", token, err)
	}
	credentials := tokenAuth(token)
	for _, by := range []sasl.Mechanism{credentials.AsSha256Mechanism(), credentials.AsSha512Mechanism()} {
		for _, address := range s.addrs {
			polltest.Until(t, "token authentication succeeds", func() bool { return logIn(t, address, by) == nil })
		}
		checkProduceConsume(t, s.addrs, kgo.SASL(by))
	}
	withoutTokenFlag := credentials
	withoutTokenFlag.IsToken = false
	wrong := credentials
	wrong.Pass = "x" + wrong.Pass
	for _, auth := range []scram.Auth{withoutTokenFlag, wrong, {User: "alice", Pass: credentials.Pass, IsToken: true}} {
		if err := logIn(t, s.addrs[0], auth.AsSha256Mechanism()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%+v: %v", auth, err)
		}
	}
	by := clienttest.New(t, s.addrs, kgo.SASL(credentials.AsSha256Mechanism()))
	if _, err := kadm.NewClient(by).CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err,
		kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("create token using a token: got %v, want DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", err)
	}
	expiry, err := s.users["bob"].RenewDelegationToken(ctx, token.HMAC, 30*time.Minute)
	if err != nil || !expiry.Before(token.ExpiryTimestamp) {
		t.Errorf("renewed until %v: %v", expiry, err)
	}
	if _, err := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, 10*time.Millisecond); err != nil {
		t.Error(err)
	}
	polltest.Until(t, "expired token is rejected", func() bool {
		return logIn(t, s.addrs[0], credentials.AsSha256Mechanism()) != nil
	})
	polltest.Until(t, "expired token is removed", func() bool {
		all, err := s.users["alice"].DescribeDelegationTokens(ctx)
		return err == nil && len(all) == 0
	})
}

// Only owners and authorized principals can describe or change a token, or create one for another
// user (KIP-373).
func TestDelegationTokenAuthorization(t *testing.T) {
	s, ctx := startTokenCluster(t), polltest.Context(t)
	alice := kadm.Principal{Type: "User", Name: "alice"}
	createReq := kadm.CreateDelegationToken{Owner: &alice}
	if _, err := s.users["nobody"].CreateDelegationToken(ctx, createReq); !errors.Is(err,
		kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("anonymous token creation: got %v, want DELEGATION_TOKEN_REQUEST_NOT_ALLOWED", err)
	}
	if _, err := s.users["carol"].CreateDelegationToken(ctx, createReq); !errors.Is(err,
		kerr.DelegationTokenAuthorizationFailed) {
		t.Errorf("token creation for another user: got %v, want DELEGATION_TOKEN_AUTHORIZATION_FAILED", err)
	}
	acl := kmsg.NewPtrCreateACLsRequest()
	acl.Creations = []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeUser, ResourceName: "User:alice",
		ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal:           "User:carol", Host: "*", Operation: kmsg.ACLOperationCreateTokens,
		PermissionType: kmsg.ACLPermissionTypeAllow,
	}}
	if done, err := acl.RequestWith(ctx, s.super); err != nil || done.Results[0].ErrorCode != 0 {
		t.Fatal(done, err)
	}
	inprocess.AwaitMetadata(t, s.cluster)

	token, err := s.users["carol"].CreateDelegationToken(ctx, createReq)
	if err != nil {
		t.Fatalf("token creation with the CreateTokens permission: %v", err)
	}
	inprocess.AwaitMetadata(t, s.cluster) // The following requests can reach any node.

	if token.Owner != alice || token.TokenRequesterPrincipal.Name != "carol" {
		t.Errorf("%+v", token)
	}
	for user, want := range map[string]int{"alice": 1, "bob": 0, "carol": 1} {
		all, err := s.users[user].DescribeDelegationTokens(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if len(all) != want {
			t.Errorf("%s sees %d tokens, want %d", user, len(all), want)
		}
	}
	if all, err := s.users["alice"].DescribeDelegationTokens(ctx,
		kadm.Principal{Type: "User", Name: "bob"}); err != nil || len(all) != 0 {
		t.Errorf("bob's tokens: got %+v, %v, want none", all, err)
	}
	for _, user := range []string{"bob", "carol"} {
		_, err := s.users[user].RenewDelegationToken(ctx, token.HMAC, time.Hour)
		if !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
			t.Errorf("renewal by %s: got %v, want DELEGATION_TOKEN_OWNER_MISMATCH", user, err)
		}
	}
	if _, err := s.users["alice"].RenewDelegationToken(ctx, []byte("x"), time.Hour); !errors.Is(err,
		kerr.DelegationTokenNotFound) {
		t.Error(err)
	}
	if _, err := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Error(err)
	}
}
