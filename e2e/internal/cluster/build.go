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

// NextBinary returns the path of a simulated future version, which has additional node metadata.
// E2E_BIN_NEXT selects a prebuilt binary.
func NextBinary() (string, error) { return buildNext() }

var buildNext = sync.OnceValues(func() (string, error) {
	if path := os.Getenv("E2E_BIN_NEXT"); path != "" {
		return filepath.Abs(path)
	}
	return build("troupe-tomorrow", "-tags", "troupe_next")
})

// PreviousBinary builds the commit in .ci/previous-commit and returns the binary's path. E2E_BIN_PREVIOUS selects
// a prebuilt binary.
func PreviousBinary() (string, error) {
	if path := os.Getenv("E2E_BIN_PREVIOUS"); path != "" {
		return filepath.Abs(path)
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	commit, err := os.ReadFile(filepath.Join(root, ".ci", "previous-commit"))
	if err != nil {
		return "", err
	}
	return BinaryAt(strings.TrimSpace(string(commit)))
}

// commitBinaries caches binary paths by commit.
var commitBinaries struct {
	sync.Mutex // held during a build
	built      map[string]string
}

// BinaryAt builds the server at the given commit, once per process, and returns its path.
func BinaryAt(commit string) (string, error) {
	commitBinaries.Lock()
	defer commitBinaries.Unlock()
	if path := commitBinaries.built[commit]; path != "" {
		return path, nil
	}
	root, err := Root()
	if err != nil {
		return "", err
	}
	source, err := os.MkdirTemp("", "troupe-before")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(source)
	for _, args := range [][]string{
		{"clone", "-q", "--shared", "--no-checkout", root, source}, {"-C", source, "checkout", "-q", commit},
	} {
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("check out %s (requires git and a clone with full history): %w\n%s", commit, err, out)
		}
	}
	path, err := buildIn(source, filepath.Join(root, "bin", "e2e", "troupe-"+commit))
	if err == nil {
		if commitBinaries.built == nil {
			commitBinaries.built = make(map[string]string)
		}
		commitBinaries.built[commit] = path
	}
	return path, err
}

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
	return buildIn(root, filepath.Join(root, "bin", "e2e", name), flags...)
}

// buildIn builds the server from a source tree. It inherits the build settings of the test, so that
// it reuses the compiled packages. The Taskfile disables cgo, as in a release.
func buildIn(root, path string, flags ...string) (string, error) {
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
