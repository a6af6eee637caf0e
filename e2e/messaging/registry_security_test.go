package messaging

import (
	"encoding/base64"
	"net/url"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/internal/oauthserver"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/e2e/troupetest/registrytest"
)

func TestRegistryAuthorizationBySubject(t *testing.T) {
	t.Parallel()
	issuer := oauthserver.Start(t)
	settings := issuer.Settings()
	settings["sasl.enabled.mechanisms"] = "PLAIN,OAUTHBEARER"
	for _, listener := range []string{"https", "sasl_plaintext"} {
		settings["listener.name."+listener+".plain.sasl.jaas.config"] =
			`org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="pw";`
	}
	settings["authorizer.class.name"] = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	settings["super.users"], settings["delegation.token.secret.key"] = "User:ANONYMOUS", "key"
	options := []troupetest.Option{registrytest.Enable(), troupetest.Listener("SASL_PLAINTEXT")}
	for name, value := range settings {
		options = append(options, troupetest.Setting(name, value))
	}
	c := inprocess.Start(t, options...)
	if _, err := c.Admin().CreateACLs(t.Context(), kadm.NewACLs().Allow("User:shop").Topics("shop.").
		ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpWrite, kadm.OpAlterConfigs)); err != nil {
		t.Fatal(err)
	}
	token, err := c.Admin(kgo.SeedBrokers(c.ListenerAddresses("SASL_PLAINTEXT")...),
		kgo.SASL(plain.Auth{User: "shop", Pass: "pw"}.AsMechanism()),
	).CreateDelegationToken(t.Context(), kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	admin := c.RegistryURLs()[0]
	as := func(user, password string) string {
		return strings.Replace(admin, "//", "//"+url.UserPassword(user, password).String()+"@", 1)
	}
	shop := as("shop", "pw")
	for _, step := range []struct {
		caller, request, body string
		status                int
	}{
		{admin, "POST /subjects/pay-value/versions", schemaBody(avroRecord("Secret", "")), 200},
		{shop, "POST /subjects/shop.a-value/versions", `{"schema":"\"int\""}`, 200},
		{shop, "GET /schemas/ids/2", "", 200},
		{shop, "GET /schemas", "", 200},
		{shop, "GET /schemas/ids/1?subject=shop.a-value", "", 403},
		{shop, "GET /schemas/ids/1/subjects", "", 403},
		{shop, "GET /subjects/pay-value/versions/1", "", 403},
		{shop, "GET /subjects/missing/versions/1", "", 403},
		{shop, "POST /subjects/:.c:shop.a-value/versions", `{"schema":"\"int\""}`, 403},
		{shop, "POST /subjects/shop.b/versions?format=resolved",
			`{"schema":"\"Secret\"","references":[{"name":"s","subject":"pay-value","version":1}]}`, 403},
		{shop, "PUT /config/shop.alias", `{"alias":"pay-value"}`, 200},
		{shop, "GET /subjects/shop.alias/versions/1", "", 403},
		{shop, "PUT /mode/shop.c", `{"mode":"IMPORT"}`, 200},
		{shop, "POST /subjects/shop.c/versions", `{"schema":"\"long\"","id":2147483647}`, 403},
		{shop, "POST /subjects/shop.m/merge", `{"schema":{"schema":"\"long\""},"id":77,"version":1}`, 403},
		{shop, "PUT /config", `{"compatibility":"NONE"}`, 403},
		{shop, "DELETE /subjects/shop.a-value", "", 403},
		{as(token.TokenID, base64.StdEncoding.EncodeToString(token.HMAC)), "GET /schemas/ids/2", "", 200},
		{as(token.TokenID, "wrong"), "GET /schemas/ids/2", "", 401},
	} {
		status, got := callRegistry(t, step.caller, step.request, step.body)
		if status != step.status || step.caller != admin && strings.Contains(got, "Secret") {
			t.Errorf("%s: got %d %s, want %d", step.request, status, got, step.status)
		}
	}
	for token, allowed := range map[string]bool{
		issuer.Token("shop"): true, issuer.Token("other"): false, issuer.Token("shop") + "AA": false,
	} {
		client, _ := sr.NewClient(sr.URLs(admin), sr.BearerToken(token))
		if _, err := client.SchemaByID(t.Context(), 2); (err == nil) != allowed {
			t.Errorf("OAuth lookup: got error %v, want allowed = %t", err, allowed)
		}
	}
	if log := c.Log(1); !strings.Contains(log, "operation=register subject=shop.a-value principal=User:shop") {
		t.Errorf("the log lacks the registration:\n%s", log)
	}
}
