package offsite

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

func TestMirrorRenewsOAuthToken(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	issuer := oauthserver.Start(t)
	issuer.SetLifetime(3 * time.Second)
	options := []troupetest.Option{
		troupetest.Topic("t", 1), troupetest.Listener("SASL_PLAINTEXT"),
		troupetest.Setting("sasl.enabled.mechanisms", "OAUTHBEARER"),
		troupetest.Setting("sasl.oauthbearer.clock.skew.seconds", "0"),
		troupetest.Setting("connections.max.reauth.ms", "60000"), // Sessions end with their token.
	}
	for name, value := range issuer.Settings() {
		options = append(options, troupetest.Setting(name, value))
	}
	from := startMirrorSite(t, options...)
	to := startMirrorSite(t, troupetest.Setting(source.TokenURLsSetting, issuer.TokenURL()))
	settings := metadata.MirrorSource{
		Brokers: from.ListenerAddresses("SASL_PLAINTEXT"), Mechanism: "OAUTHBEARER",
		TokenURL: issuer.TokenURL() + "?other", User: "mirror", Password: oauthserver.Secret,
	}
	create := func() error {
		return to.mirrors().Create(to.ctx, mirrorName,
			mirror.Definition{Source: &settings, Options: &metadata.MirrorOptions{Topics: ".*", SyncIntervalMS: 100}})
	}
	if err := create(); !strings.Contains(fmt.Sprint(err), source.TokenURLsSetting) {
		t.Fatalf("unlisted token endpoint: got %v, want a rejection", err)
	}
	settings.TokenURL = issuer.TokenURL()
	to.eventually("the mirror is created", create) // The source loads the signing keys in the background.
	from.produce(from.Client(), "t", "a")
	to.awaitValues("t", "a")

	static := metadata.MirrorSource{
		Brokers: settings.Brokers, Mechanism: "OAUTHBEARER", Password: issuer.Token("mirror"),
	}
	from.eventually("all earlier tokens expire", func() error {
		client, err := source.New(static)
		from.check(err)
		defer client.Close()
		return expect(strings.Contains(fmt.Sprint(client.Ping(from.ctx)), kerr.SaslAuthenticationFailed.Message), true)
	})
	from.produce(from.Client(), "t", "b")
	to.awaitValues("t", "a b")
}
