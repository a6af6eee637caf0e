// Package karapace runs Karapace, an external schema registry, for migration tests.
package karapace

import (
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

const interpreterVariable = "E2E_KARAPACE_PYTHON"

// Require skips the test unless Karapace is installed.
func Require(t testing.TB) {
	if os.Getenv(interpreterVariable) == "" {
		t.Skipf("set %s to a Python interpreter that has Karapace, which is not on PyPI", interpreterVariable)
	}
}

// Start starts a registry that stores its schemas on broker. It does not wait until the registry is
// ready. Test cleanup calls stop.
func Start(t testing.TB, broker string) (url string, stop func()) {
	port := cluster.FreeRange(t, 1)
	cmd := exec.Command(os.Getenv(interpreterVariable), "-m", "karapace")
	cmd.Dir = t.TempDir()
	cmd.Stdout, cmd.Stderr = t.Output(), t.Output()
	cmd.Env = append(os.Environ(), "KARAPACE_BOOTSTRAP_URI="+broker, fmt.Sprint("KARAPACE_PORT=", port),
		"KARAPACE_HOST=127.0.0.1", "KARAPACE_ADVERTISED_HOSTNAME=127.0.0.1", "KARAPACE_KARAPACE_REGISTRY=true",
		"KARAPACE_LOG_LEVEL=ERROR")

	if err := cmd.Start(); err != nil {
		t.Fatalf("start Karapace with the interpreter in %s: %v", interpreterVariable, err)
	}

	stop = sync.OnceFunc(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	t.Cleanup(stop)
	return fmt.Sprint("http://127.0.0.1:", port), stop
}
