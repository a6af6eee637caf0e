package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

func TestProfileResolvesPlaceholders(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	t.Setenv("TEST_PASSWORD", "hunter2")
	all := profiles{Profiles: map[string]settings{
		"undeclared": {"sasl.password": "${env:TEST_PASSWORD}"},
		"declared": {
			"sasl.password":              "${env:TEST_PASSWORD}",
			"config.providers":           "env",
			"config.providers.env.class": "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
		},
	}}
	if err := all.save(); err != nil {
		t.Fatal(err)
	}
	if got, err := (&Tool{profile: "declared"}).resolveSettings(); err != nil || got["sasl.password"] != "hunter2" {
		t.Errorf("got %v, %v, want the resolved password", got, err)
	}
	if _, err := (&Tool{profile: "undeclared"}).resolveSettings(); err == nil {
		t.Error("an unresolved placeholder was accepted as a password")
	}
}

func TestMalformedSettingIsNotPrinted(t *testing.T) {
	err := settings{}.addPairs([]string{"sasl.username=alice", "sasl.password hunter2"})
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "setting 2 of 2") {
		t.Errorf("got error %v, want the position without the password", err)
	}
}

func TestVariablesCannotContradictNamedProfile(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	all := profiles{Current: "staging", Profiles: map[string]settings{
		"staging": {"bootstrap.servers": "a:1,b:1"},
		"login":   {"sasl.username": "alice"},
	}}
	if err := all.save(); err != nil {
		t.Fatal(err)
	}

	staging := Tool{profile: "staging"}
	for name, test := range map[string]struct {
		tool            Tool
		profileVariable string
		variable, value string
		wantErr         bool
	}{
		"brokers":           {tool: staging, variable: "TROUPE_BROKERS", value: "c:1", wantErr: true},
		"bootstrap servers": {tool: staging, variable: "TROUPE_X_BOOTSTRAP_SERVERS", value: "c:1", wantErr: true},
		"admin API":         {tool: staging, variable: "TROUPE_ADMIN_ADDRESS", value: "c:3", wantErr: true},
		"registry":          {tool: staging, variable: "TROUPE_X_SCHEMA_REGISTRY_URL", value: "c:8", wantErr: true},
		"profile variable":  {profileVariable: "staging", variable: "TROUPE_BROKERS", value: "c:1", wantErr: true},
		"same brokers":      {tool: staging, variable: "TROUPE_BROKERS", value: "b:1, a:1"},
		"credentials":       {tool: staging, variable: "TROUPE_X_SASL_PASSWORD", value: "secret"},
		"current profile":   {variable: "TROUPE_BROKERS", value: "c:1"},
		"no address":        {tool: Tool{profile: "login"}, variable: "TROUPE_BROKERS", value: "c:1"},
		"brokers flag":      {tool: Tool{profile: "staging", brokers: "d:1"}, variable: "TROUPE_BROKERS", value: "c:1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("TROUPE_PROFILE", test.profileVariable)
			t.Setenv(test.variable, test.value)

			_, err := test.tool.resolveSettings()

			if (err != nil) != test.wantErr {
				t.Fatalf("got error %v, want an error: %t", err, test.wantErr)
			}
			if err != nil && !strings.Contains(err.Error(), test.variable) {
				t.Errorf("got error %v, want it to name %s", err, test.variable)
			}
		})
	}
}

func TestClusterFlagsRejectEmptyValue(t *testing.T) {
	c := &cobra.Command{}
	new(Tool).AddConnectionFlags(c)

	for _, flag := range []string{"--profile", "--brokers", "--bootstrap-server"} {
		if c.ParseFlags([]string{flag, ""}) == nil {
			t.Errorf("an empty %s was accepted", flag)
		}
	}
	if err := c.ParseFlags([]string{"--profile", "east"}); err != nil || ToolFromFlags(c).profile != "east" {
		t.Errorf("got profile %q and error %v, want east", ToolFromFlags(c).profile, err)
	}
}
