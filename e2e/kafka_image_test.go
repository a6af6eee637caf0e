package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The Testcontainers modules open a PLAINTEXT listener on all interfaces and wait for one of these
// lines.
func TestKafkaImagePrintsReadinessLines(t *testing.T) {
	t.Parallel()

	n := newCluster(t, 1).Node(1)
	n.Args("--kafka-image", "--log.level=warn", fmt.Sprintf("--listeners=PLAINTEXT://:%d", n.Ports.Kafka))
	n.Start()
	n.WaitReady()
	for _, want := range []string{
		"Transitioning from RECOVERY to RUNNING", "[KafkaServer id=1] started", "Kafka Server started",
		"no authentication on externally reachable PLAINTEXT",
	} {
		polltest.Until(t, "the output contains "+want, func() bool {
			output, err := os.ReadFile(n.Log())
			return err == nil && strings.Contains(string(output), want)
		})
	}
}
