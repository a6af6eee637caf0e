package e2e

import (
	"context"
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
		polltest.Eventually(t, "the node prints its readiness lines", func(context.Context) error {
			output, err := os.ReadFile(n.Log())
			if err != nil {
				return err
			}
			if !strings.Contains(string(output), want) {
				return fmt.Errorf("got output without %q:\n%s", want, output)
			}
			return nil
		})
	}
}
