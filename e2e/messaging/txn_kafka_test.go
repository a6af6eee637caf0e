//go:build kafka

package messaging

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// TestTransactionErrorCodesOnKafka validates the expected error codes against Apache Kafka.
func TestTransactionErrorCodesOnKafka(t *testing.T) {
	jars, err := cluster.KafkaJars(t.Context(), "4.4.0")
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 1, cluster.WithFlavor(cluster.Kafka{Jars: jars}), cluster.NoVerify(),
		cluster.Set("transaction.state.log.min.isr", "1"))
	c.CreateTopic("t", 1, 1)
	checkErrorCodes(t, c.Node(1).Addr())
}
