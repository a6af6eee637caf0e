package config

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const envClass = "org.apache.kafka.common.config.provider.EnvVarConfigProvider"

var declareEnv = []string{"config.providers=env", "config.providers.env.class=" + envClass}

func writeConfig(t *testing.T, name string, lines ...string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestPlaceholdersInEverySource(t *testing.T) {
	for name, s := range map[string]Sources{
		"properties":  {File: writeConfig(t, "a.properties", "admin.token=${env:X}")},
		"YAML":        {File: writeConfig(t, "a.yaml", "admin.token: ${env:X}")},
		"environment": {Environ: []string{"TROUPE_ADMIN_TOKEN=${env:X}"}},
		"flag":        {Flags: map[string]string{"admin.token": "${env:X}"}},
		"--set":       {Set: []string{"admin.token=${env:X}"}},
	} {
		for _, missing := range [][]string{
			{"TROUPE_CONFIG_PROVIDERS=env", "TROUPE_CONFIG_PROVIDERS_ENV_CLASS=" + envClass}, {"X=hunter2\n"},
		} {
			if _, err := Load(s); err == nil || !strings.Contains(err.Error(), "admin.token: unresolved placeholder") {
				t.Errorf("%s without %q: got error %v", name, missing, err)
			}
			s.Environ = append(s.Environ, missing...)
		}
		if c, err := Load(s); err != nil || c.AdminToken != "hunter2" || len(c.Kafka)+len(c.Warnings) > 0 {
			t.Errorf("%s: got %v, %v", name, c, err)
		}
	}
}

func TestPlaceholderValuesAreNotPrinted(t *testing.T) {
	catalog := testCatalog
	catalog.Validate = func(_, value string) error { return errors.New("invalid: " + value) }
	t.Setenv("X", "hunter2")
	for _, name := range []string{"admin.token", "broker.rack", "log.level", "log.retention.ms", "broker.id"} {
		file := writeConfig(t, "a.properties", append(declareEnv, name+"=${env:X}")...)
		c, err := Load(Sources{File: file, Environ: []string{"X=hunter2"}, Catalog: catalog})
		if err == nil {
			err = errors.New(c.String())
		}
		if strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: output contains the resolved value: %v", name, err)
		}
		text, _, err := Import(file, catalog)
		if err != nil || !strings.Contains(text, `"${env:X}"`) || !strings.Contains(text, envClass) {
			t.Errorf("%s: import must preserve the placeholder and provider: %q, %v", name, text, err)
		}
	}
}

func TestPlaceholdersResolvedBeforeTranslation(t *testing.T) {
	c, err := Load(Sources{
		File: writeConfig(t, "a.properties", append(declareEnv, "controller.quorum.voters=${env:V}",
			"listeners=${env:L}", "controller.listener.names=C", "broker.rack=${env:OVERRIDDEN}")...),
		Environ: []string{"V=1@a:9093,2@b:9093,3@c:9093", "L=A://:9092,C://:9093", "TROUPE_BROKER_RACK=r"},
	})
	if err != nil || len(c.Peers) != 3 || len(c.Listeners) != 1 || c.Rack != "r" {
		t.Errorf("got %v, %v, want three peers, one listener and rack r", c, err)
	}
}

func TestLoadTrimsValues(t *testing.T) {
	c, err := Load(Sources{Set: []string{"node.id=7 ", "broker.rack= r ", "metrics.allow.anonymous=TRUE "}})
	if err != nil || c.NodeID != 7 || c.Rack != "r" || !c.Telemetry.AllowAnonymous {
		t.Errorf("got %v, %v", c, err)
	}
}
