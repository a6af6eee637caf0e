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

func franzClient(t *testing.T, c seedProvider) client {
	t.Helper()
	bin := filepath.Join(t.TempDir(), "franz")
	mustRun(t, exec.Command("go", "build", "-o", bin, "./franz"), "")
	cl := newDriverClient(c, func(args ...string) *exec.Cmd { return exec.Command(bin, args...) })
	cl.codecs = allCodecs
	return cl
}
