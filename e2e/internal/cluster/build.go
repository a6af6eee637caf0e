package cluster

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
)

// Binary builds the server once per process and returns its path. E2E_BIN selects a prebuilt
// binary, and E2E_RACE=1 enables the race detector.
func Binary() (string, error) { return buildCurrent() }

var buildCurrent = sync.OnceValues(func() (string, error) { return build("troupe") })

// NextBinary returns the path of a simulated future version, which has additional node metadata
// and another feature level. E2E_BIN_NEXT selects a prebuilt binary.
func NextBinary() (string, error) { return buildNext() }

var buildNext = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("E2E_BIN_NEXT"); path != "" {
		return filepath.Abs(path)
	}
	return build("troupe-next", "-tags", "troupe_next")
})

// build builds the server. It inherits the build settings of the test, so that it reuses the
// compiled packages. The Taskfile disables cgo, as in a release.
func build(name string, flags ...string) (string, error) {
	if path := os.Getenv("E2E_BIN"); path != "" && len(flags) == 0 {
		return filepath.Abs(path)
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	if os.Getenv("E2E_RACE") == "1" {
		name, flags = name+"-race", append(flags, "-race")
	}
	path := filepath.Join(root, "bin", "e2e", name)
	// Test processes build concurrently and a running binary cannot be overwritten, so build to a
	// temporary path and rename.
	tmpPath := fmt.Sprintf("%s.%d", path, os.Getpid())
	c := exec.Command("go", slices.Concat([]string{"build"}, flags, []string{"-o", tmpPath, "./cmd/troupe"})...)
	c.Dir = root
	if slices.Contains(flags, "-race") {
		c.Env = append(os.Environ(), "CGO_ENABLED=1")
	}
	if out, err := c.CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build ./cmd/troupe: %w\n%s", err, out)
	}
	return path, os.Rename(tmpPath, path)
}

// Root returns the module's root directory.
func Root() (string, error) {
	out, err := exec.Command("go", "env", "GOMOD").Output()
	if err != nil {
		return "", fmt.Errorf("go env GOMOD: %w", err)
	}
	return filepath.Dir(strings.TrimSpace(string(out))), nil
}
