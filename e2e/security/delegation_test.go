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

	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

func showing(d kadm.DelegationToken) scram.Auth {
	return scram.Auth{User: d.TokenID, Pass: base64.StdEncoding.EncodeToString(d.HMAC), IsToken: true}
}

// tokens is a cluster with delegation tokens, and what there is to do with them for each user.
type tokens struct {
	*testing.T
	at    []string
	super *kgo.Client
	users map[string]*kadm.Client
}

func withTokens(t *testing.T) tokens {
	users := newAuthority(t).write("users", []byte("alice:a\nbob:b\ncarol:c\n"))
	c := troupetest.Start(t, troupetest.Nodes(3), troupetest.Topic("orders", 3), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "PLAIN,SCRAM-SHA-256,SCRAM-SHA-512"), troupetest.Setting("sasl.plain.users.file", users),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer), troupetest.Setting("super.users", "User:ANONYMOUS;User:alice"),
		troupetest.Setting(configdef.TokenSecret, "planted-secret"), troupetest.Setting("delegation.token.expiry.check.interval.ms", "100"),
		troupetest.Setting("connection.failed.authentication.delay.ms", "10"),
	)
	at, super := c.ListenerAddresses("SASL_PLAINTEXT"), c.Client()
	all := map[string]*kadm.Client{"nobody": kadm.NewClient(super)}
	for user, password := range map[string]string{"alice": "a", "bob": "b", "carol": "c"} {
		all[user] = kadm.NewClient(c.Client(kgo.SeedBrokers(at...), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())))
	}
	return tokens{t, at, super, all}
}

// until tries until something happens that a node has yet to hear of.
func (s tokens) until(what string, ok func() bool) {
	s.Helper()
	for deadline := time.Now().Add(patience); !ok(); <-time.After(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			s.Fatal(what)
		}
	}
}

// Who has a delegation token is its owner, at any node, until the token ends (KIP-48).
func TestDelegationTokens(t *testing.T) {
	s, ctx := withTokens(t), within(t, patience)
	token, err := s.users["alice"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{Renewers: []kadm.Principal{{Type: "User", Name: "bob"}}, MaxLifetime: time.Hour})
	if err != nil || token.Owner.Name != "alice" || token.MaxTimestamp.Sub(token.IssueTimestamp) != time.Hour || token.ExpiryTimestamp != token.MaxTimestamp {
		t.Fatalf("%+v, %v", token, err)
	}
	shown := showing(token)
	for _, by := range []sasl.Mechanism{shown.AsSha256Mechanism(), shown.AsSha512Mechanism()} {
		for _, address := range s.at {
			s.until("nobody logs in by the token", func() bool { return logIn(t, address, by) == nil })
		}
		works(t, s.at, kgo.SASL(by))
	}
	bare := shown
	bare.IsToken = false
	wrong := shown
	wrong.Pass = "x" + wrong.Pass
	for _, auth := range []scram.Auth{bare, wrong, {User: "alice", Pass: shown.Pass, IsToken: true}} {
		if err := logIn(t, s.at[0], auth.AsSha256Mechanism()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
			t.Errorf("%+v: %v", auth, err)
		}
	}
	by, err := kgo.NewClient(kgo.SeedBrokers(s.at...), kgo.SASL(shown.AsSha256Mechanism()))
	if err != nil {
		t.Fatal(err)
	}
	defer by.Close()
	if _, err := kadm.NewClient(by).CreateDelegationToken(ctx, kadm.CreateDelegationToken{}); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("a token by a token: %v", err)
	}
	until, err := s.users["bob"].RenewDelegationToken(ctx, token.HMAC, 30*time.Minute)
	if err != nil || !until.Before(token.ExpiryTimestamp) {
		t.Errorf("renewed until %v: %v", until, err)
	}
	if _, err := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, 10*time.Millisecond); err != nil {
		t.Error(err)
	}
	s.until("the token holds on", func() bool { return logIn(t, s.at[0], shown.AsSha256Mechanism()) != nil })
	s.until("what has expired is not removed", func() bool {
		all, err := s.users["alice"].DescribeDelegationTokens(ctx)
		return err == nil && len(all) == 0
	})
}

// Tokens are seen and changed by whom they belong to and who is allowed to, and made for others by
// nobody else (KIP-373).
func TestWhoseDelegationTokens(t *testing.T) {
	s, ctx := withTokens(t), within(t, patience)
	alice := kadm.Principal{Type: "User", Name: "alice"}
	make := kadm.CreateDelegationToken{Owner: &alice}
	if _, err := s.users["nobody"].CreateDelegationToken(ctx, make); !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("by somebody unknown: %v", err)
	}
	if _, err := s.users["carol"].CreateDelegationToken(ctx, make); !errors.Is(err, kerr.DelegationTokenAuthorizationFailed) {
		t.Errorf("for somebody else: %v", err)
	}
	acl := kmsg.NewPtrCreateACLsRequest()
	acl.Creations = []kmsg.CreateACLsRequestCreation{{
		ResourceType: kmsg.ACLResourceTypeUser, ResourceName: "User:alice", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
		Principal: "User:carol", Host: "*", Operation: kmsg.ACLOperationCreateTokens, PermissionType: kmsg.ACLPermissionTypeAllow,
	}}
	if done, err := acl.RequestWith(ctx, s.super); err != nil || done.Results[0].ErrorCode != 0 {
		t.Fatal(done, err)
	}
	var token kadm.DelegationToken
	s.until("carol may not", func() (ok bool) {
		var err error
		token, err = s.users["carol"].CreateDelegationToken(ctx, make)
		return err == nil
	})
	if token.Owner != alice || token.TokenRequesterPrincipal.Name != "carol" {
		t.Errorf("%+v", token)
	}
	for user, want := range map[string]int{"alice": 1, "bob": 0, "carol": 1} {
		s.until(user+" sees others", func() bool {
			all, err := s.users[user].DescribeDelegationTokens(ctx)
			if err != nil {
				t.Fatal(err)
			}
			return len(all) == want
		})
	}
	if all, err := s.users["alice"].DescribeDelegationTokens(ctx, kadm.Principal{Type: "User", Name: "bob"}); err != nil || len(all) != 0 {
		t.Errorf("those of bob: %+v, %v", all, err)
	}
	for _, user := range []string{"bob", "carol"} {
		s.until(user, func() bool {
			_, err := s.users[user].RenewDelegationToken(ctx, token.HMAC, time.Hour)
			return errors.Is(err, kerr.DelegationTokenOwnerMismatch)
		})
	}
	if _, err := s.users["alice"].RenewDelegationToken(ctx, []byte("x"), time.Hour); !errors.Is(err, kerr.DelegationTokenNotFound) {
		t.Error(err)
	}
	if _, err := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond); err != nil {
		t.Error(err)
	}
}
