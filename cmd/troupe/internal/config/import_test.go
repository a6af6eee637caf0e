package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The imported YAML produces the same effective configuration as the original properties file.
func TestImportPreservesConfig(t *testing.T) {
	dir := t.TempDir()
	old, new := filepath.Join(dir, "server.properties"), filepath.Join(dir, "troupe.yaml")
	text := "broker.id=2\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\nlog.dirs=/d\nlog.retention.ms=1\nnum.network.threads=3\n" +
		"controller.quorum.voters=1@h1:9093,2@h2:9093\n"
	if err := os.WriteFile(old, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	yaml, _, err := Import(old, testCatalog)
	if err != nil || !strings.Contains(yaml, "num.network.threads") {
		t.Fatal(yaml, err)
	}
	if err := os.WriteFile(new, []byte(yaml), 0o600); err != nil {
		t.Fatal(err)
	}
	want, err := Load(Sources{File: old, Catalog: testCatalog})
	if err != nil {
		t.Fatal(err)
	}
	got, err := Load(Sources{File: new, Catalog: testCatalog})
	if err != nil || got.NodeID != 2 || strings.ReplaceAll(want.String(), "broker.id: \"2\"\n", "") != got.String() {
		t.Errorf("%v\n%s\nwant\n%s", err, got, want)
	}
}

func TestImportReportsPlacementSettings(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	if err := os.WriteFile(file, []byte("default.replication.factor=2\ncordoned.log.dirs=/other\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	yaml, _, err := Import(file, Catalog{Known: func(string) bool { return true }, Validate: testCatalog.Validate})
	for _, want := range []string{"NOTE: default.replication.factor=2: two", "TODO: cordoned.log.dirs: /other"} {
		if err != nil || !strings.Contains(yaml, want) {
			t.Errorf("got error %v, want %q in:\n%s", err, want, yaml)
		}
	}
}
