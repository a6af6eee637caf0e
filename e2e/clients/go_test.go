//go:build clients

package clients

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// buildGoClient builds a driver in ./go, a separate module that keeps client dependencies out of
// Troupe's go.mod.
func buildGoClient(t *testing.T, c seedProvider, name string) client {
	t.Helper()
	bin := filepath.Join(t.TempDir(), name)
	build := exec.Command("go", "build", "-o", bin, "./"+name)
	build.Dir = "go"
	mustRun(t, build, "")
	cl := newDriverClient(c, func(args ...string) *exec.Cmd { return exec.Command(bin, args...) })
	cl.codecs = allCodecs
	return cl
}

func testSarama(t *testing.T, c *cluster.Cluster) { runContractTest(t, c, saramaClient(t, c)) }

func saramaClient(t *testing.T, c seedProvider) client {
	t.Helper()
	return buildGoClient(t, c, "sarama")
}

func testKafkaGo(t *testing.T, c *cluster.Cluster) {
	runContractTest(t, c, buildGoClient(t, c, "kafka-go"))
}
