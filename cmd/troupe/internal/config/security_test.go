package config

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

func TestSecurityAndRetentionSettingsFailClosed(t *testing.T) {
	for _, c := range []struct{ line, variable, wantError string }{
		{line: "authoriser.class.name=x", wantError: "unsupported security"},
		{line: "Authorizer.class.name=x", wantError: "unsupported security"},
		{line: "admin.tokn=x", wantError: "unsupported security"},
		{variable: "TROUPE_SSL_CLIENT_AUHT=required", wantError: "unsupported security"},
		{line: "admin.token=${env:X}", variable: "X= ", wantError: "admin.token is empty"},
		{variable: "TROUPE_ADMIN_TOKEN=", wantError: "admin.token is empty"},
		{line: "listener.name.extrenal.ssl.client.auth=required", wantError: "names a listener"},
		{line: "listener.name.external.ssl.client.auth=required"},
		{line: "admin.token="},
		{line: "vendor.plugin.threads=3"},
		{line: "log.retention.hour=-1", wantError: "unknown retention"},
		{line: "log.retension.days=30", wantError: "unknown retention"},
		{line: "retention.ms=-1", wantError: "unknown retention"},
		{line: "log.cleaner.delete.retention.m=1", wantError: "unknown retention"},
		{line: "log.retention.hours=-1"},
		{line: "cruise.control.metrics.topic.retention.ms=1"},
		{variable: "TROUPE_ADMIN_SERVICE_HOST=10.0.0.1"},
		{variable: "TROUPE_SSL_PORT_9093_TCP=tcp://10.0.0.1:9093"},
	} {
		_, err := Load(Sources{
			File: writeConfig(t, "server.properties", c.line,
				"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,EXTERNAL:SSL"),
			Environ: []string{c.variable}, Set: declareEnv,
			Catalog: Catalog{Known: func(name string) bool { return configdef.Broker(name) != nil }},
		})
		if (err != nil) != (c.wantError != "") || err != nil && !strings.Contains(err.Error(), c.wantError) {
			t.Errorf("%+v: got error %v", c, err)
		}
	}
}

// The admin API stores unknown names, so it would accept a change to an unlisted setting without applying it.
func TestNodeSettingsAreNotDynamic(t *testing.T) {
	for _, s := range Settings {
		if !s.Kafka && !configdef.IsStartupOnly(s.Name) {
			t.Errorf("%s is missing from protocol/configdef/node.go", s.Name)
		}
	}
}

func TestUnmatchableSuperUserOnlyWarns(t *testing.T) {
	for entry, want := range map[string]string{
		"user:admin":           `write "User:admin"`,
		"User: admin":          `write "User:admin"`,
		"Users:admin":          "its type",
		"User:admin,ops":       "a comma",
		"User:admin # on call": "the comment",
		"User:*":               "no wildcards",
		"User:CN=bob, O=Acme":  "pass the certificate file",
		"User:CN=bob,O=Acme":   "",
		"User:CN=Bob Lee":      "",
		" Group:ops ":          "",
	} {
		c, err := Load(Sources{
			File:    writeConfig(t, "server.properties", "super.users=User:root;"+entry),
			Catalog: Catalog{Known: func(name string) bool { return configdef.Broker(name) != nil }},
		})
		if err != nil {
			t.Errorf("%s: %v", entry, err)
		} else if got := strings.Join(c.Warnings, "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got warnings %q, want %q", entry, got, want)
		}
	}
}
