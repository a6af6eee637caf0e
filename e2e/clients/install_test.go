//go:build clients

package clients

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// requireTool returns the path of an executable, or fails the test with installHint.
func requireTool(t *testing.T, name, installHint string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	if err != nil {
		t.Fatalf("%s not found in PATH; to install: %s", name, installHint)
	}
	return path
}

// ensureInstalled returns a client's installation directory, calling install to populate it if
// necessary. recipe is the cache key: it must cover all installation inputs, such as versions.
func ensureInstalled(t *testing.T, name, recipe string, install func(dir string)) string {
	t.Helper()
	root, err := cluster.Root()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(root, ".task", "clients", name)
	// The marker is written last so that an interrupted installation is repeated.
	marker := filepath.Join(dir, "installed")
	if previous, err := os.ReadFile(marker); err == nil && string(previous) == recipe {
		return dir
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	t.Logf("installing %s into %s", name, dir)
	install(dir)
	if err := os.WriteFile(marker, []byte(recipe), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// testdataPath returns the absolute path of a file in testdata.
func testdataPath(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("testdata", name))
	if err != nil {
		t.Fatal(err)
	}
	return path
}
