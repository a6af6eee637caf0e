//go:build clients

package clients

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// testFranz tests the franz-go version in go.mod with default options. The other e2e tests use
// tuned options.
func testFranz(t *testing.T, c *cluster.Cluster) { runContractTest(t, c, franzClient(t, c)) }

func franzClient(t *testing.T, c brokers) client {
	t.Helper()
	bin := filepath.Join(t.TempDir(), "franz")
	run(t, exec.Command("go", "build", "-o", bin, "./franz"), "")
	cl := program(c, func(args ...string) *exec.Cmd { return exec.Command(bin, args...) })
	cl.codecs = allCodecs
	return cl
}
