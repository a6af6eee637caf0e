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
)

const kafkaClientMetrics = "org.apache.kafka.tools.ClientMetricsCommand"

// TestClientMetrics has Java's client push its metrics, as Kafka's tools say which.
func TestClientMetrics(t *testing.T) {
	receiver := otlp.Listen(t)
	c := cluster.New(t, 1)
	c.Nodes[0].Args("--otlp.endpoint", receiver.URL())
	c.Nodes[0].Start()
	c.WaitReady()
	j := newJVM(t, c)
	j.says(t, j.tool(kafkaAPIVersions), "GetTelemetrySubscriptions(71): 0 [usable: 0]", "PushTelemetry(72): 0 [usable: 0]")
	j.says(t, j.tool(kafkaClientMetrics, "--alter", "--name", "shop", "--metrics", "*", "--interval", "100", "--match", "client_software_name=apache-kafka-java"), "Altered client metrics config for shop.")
	j.says(t, j.tool(kafkaClientMetrics, "--list"), "shop")
	j.says(t, j.tool(kafkaClientMetrics, "--describe", "--name", "shop"), "interval.ms=100", "match=client_software_name=apache-kafka-java", "metrics=*")
	configs := func(args ...string) []string {
		return append([]string{"--entity-type", "client-metrics", "--entity-name", "shop"}, args...)
	}
	j.says(t, j.tool(kafkaConfigs, configs("--describe")...), "interval.ms=100")
	j.says(t, j.tool(kafkaConfigs, configs("--alter", "--add-config", "interval.ms=200")...), "Completed updating config for client-metric shop.")
	if out, err := try(j.tool(kafkaConfigs, configs("--alter", "--add-config", "interval.ms=1")...), ""); err == nil || !strings.Contains(out, "interval must be between") {
		t.Errorf("an interval of 1 ms: %v\n%s", err, out)
	}

	c.CreateTopic("sold", 1, 1)
	j.fillOne(t, "sold", 10)
	cluster.Eventually(t, 30*time.Second, "the producer's metrics arrive", func(context.Context) error {
		for _, one := range receiver.ClientMetrics() {
			if strings.HasPrefix(one.Name, "org.apache.kafka.producer.") && one.Resource["client_id"] == "console-producer" && one.Resource["client_software_name"] == "apache-kafka-java" {
				return nil
			}
		}
		return fmt.Errorf("%v", receiver.ClientMetrics())
	})
	j.says(t, j.tool(kafkaClientMetrics, "--delete", "--name", "shop"), "Deleted client metrics config for shop.")
	if out := j.says(t, j.tool(kafkaClientMetrics, "--list")); strings.Contains(out, "shop") {
		t.Errorf("it is still there: %s", out)
	}
}
