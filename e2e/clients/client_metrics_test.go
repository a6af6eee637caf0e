//go:build clients

package clients

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/otlp"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const kafkaClientMetrics = "org.apache.kafka.tools.ClientMetricsCommand"

// TestClientMetrics creates a metrics subscription with Kafka's tools and checks that the Java
// client's metrics are exported.
func TestClientMetrics(t *testing.T) {
	receiver := otlp.Listen(t)
	c := cluster.New(t, 1)
	c.Nodes[0].Args("--otlp.endpoint", receiver.URL())
	c.Nodes[0].Start()
	c.WaitReady()
	j := newJVM(t, c)
	j.expectOutput(t, j.toolCommand(kafkaAPIVersions), "GetTelemetrySubscriptions(71): 0 [usable: 0]",
		"PushTelemetry(72): 0 [usable: 0]")
	j.expectOutput(t, j.toolCommand(kafkaClientMetrics, "--alter", "--name", "shop", "--metrics", "*", "--interval",
		"100", "--match", "client_software_name=apache-kafka-java"), "Altered client metrics config for shop.")
	j.expectOutput(t, j.toolCommand(kafkaClientMetrics, "--list"), "shop")
	j.expectOutput(t, j.toolCommand(kafkaClientMetrics, "--describe", "--name", "shop"),
		"interval.ms=100", "match=client_software_name=apache-kafka-java", "metrics=*")
	configs := func(args ...string) []string {
		return append([]string{"--entity-type", "client-metrics", "--entity-name", "shop"}, args...)
	}
	j.expectOutput(t, j.toolCommand(kafkaConfigs, configs("--describe")...), "interval.ms=100")
	j.expectOutput(t, j.toolCommand(kafkaConfigs, configs("--alter", "--add-config", "interval.ms=200")...),
		"Completed updating config for client-metric shop.")
	if out, err := runCommand(j.toolCommand(kafkaConfigs, configs("--alter", "--add-config", "interval.ms=1")...),
		""); err == nil || !strings.Contains(out, "interval must be between") {
		t.Errorf("interval.ms=1: got %v, want a range error\n%s", err, out)
	}

	c.CreateTopic("sold", 1, 1)
	// The input stays open, because the producer pushes nothing until it has the subscription.
	producer := j.toolCommand(kafkaConsoleProducer, "--topic", "sold")
	input, err := producer.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	startClient(t, producer)
	if _, err := fmt.Fprintln(input, "value"); err != nil {
		t.Fatal(err)
	}
	polltest.Within(t, time.Minute, "the producer's metrics arrive", func(context.Context) error {
		for _, metric := range receiver.ClientMetrics() {
			if strings.HasPrefix(metric.Name, "org.apache.kafka.producer.") &&
				metric.Resource["client_id"] == "console-producer" &&
				metric.Resource["client_software_name"] == "apache-kafka-java" {
				return nil
			}
		}
		return fmt.Errorf("%v", receiver.ClientMetrics())
	})
	j.expectOutput(t, j.toolCommand(kafkaClientMetrics, "--delete", "--name", "shop"),
		"Deleted client metrics config for shop.")
	if out := j.expectOutput(t, j.toolCommand(kafkaClientMetrics, "--list")); strings.Contains(out, "shop") {
		t.Errorf("deleted subscription is still listed: %s", out)
	}
}
