package security

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/oauth"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestGroupsFollowReauthentication(t *testing.T) {
	issuer := oauthserver.Start(t)
	options := []troupetest.Option{
		troupetest.Topic("orders", 1), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "OAUTHBEARER"),
		troupetest.Setting("sasl.oauthbearer.groups.claim.name", "groups"),
		troupetest.Setting("connections.max.reauth.ms", "2000"),
		troupetest.Setting(configdef.TokenSecret, "secret"),
		troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer),
		troupetest.Setting("super.users", "User:ANONYMOUS"),
	}
	for name, value := range issuer.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	if _, err := c.Admin().CreateACLs(t.Context(), kadm.NewACLs().Topics("orders").Operations(kadm.OpAll).
		ResourcePatternType(kadm.ACLPatternLiteral).Allow("Group:staff").Deny("Group:suspended")); err != nil {
		t.Fatal(err)
	}
	var token atomic.Pointer[string]
	token.Store(new(issuer.Token("alice", "staff")))
	client := c.Client(kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...),
		kgo.SASL(oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			return oauth.Auth{Token: *token.Load()}, nil
		})))
	produce := func() error { return client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr() }
	if err := produce(); err != nil {
		t.Fatal(err)
	}
	_, err := kadm.NewClient(client).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if !errors.Is(err, kerr.DelegationTokenRequestNotAllowed) {
		t.Errorf("create delegation token: got %v", err)
	}
	token.Store(new(issuer.Token("alice", "staff", "suspended")))
	polltest.Until(t, "denial applies", func() bool { return errors.Is(produce(), kerr.TopicAuthorizationFailed) })
}
