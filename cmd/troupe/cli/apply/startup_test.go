package apply

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func loadStartupFile(t *testing.T, text string) (*StartupFile, error) {
	t.Helper()
	startup := Startup{Path: filepath.Join(t.TempDir(), "cluster.yaml")}
	if err := os.WriteFile(startup.Path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return startup.Load()
}

func TestStartupFileValidatesTopicSettings(t *testing.T) {
	for setting, isValid := range map[string]bool{
		"retention.ms: 1000": true,
		"retention.ms: 7d":   true,
		"retention.ms: long": false,
		"retension.ms: 1000": false,
	} {
		_, err := loadStartupFile(t, "topics: [{name: a, configs: {"+setting+"}}]")

		name, _, _ := strings.Cut(setting, ":")
		if isValid != (err == nil) || err != nil && !strings.Contains(err.Error(), name) {
			t.Errorf("%s: got error %v, want valid=%t", setting, err, isValid)
		}
	}
}

func TestStartupFileFindsMissingACLs(t *testing.T) {
	f, err := loadStartupFile(t, "acls: [{allow: [a], topics: [t], operations: [read, write]}]")
	if err != nil {
		t.Fatal(err)
	}

	existing := &metadata.ACLs{ByPrincipal: map[string][]metadata.ACL{}}
	for i, a := range f.file.acls {
		if !f.HasMissingACLs(existing) {
			t.Errorf("no ACL is missing although only %d of %d exist", i, len(f.file.acls))
		}
		existing.ByPrincipal[a.Principal] = append(existing.ByPrincipal[a.Principal], toMetadataACL(a))
	}
	if f.HasMissingACLs(existing) {
		t.Error("an ACL is missing although all exist")
	}
}
