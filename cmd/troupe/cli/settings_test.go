package cli

import (
	"path/filepath"
	"strings"
	"testing"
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
