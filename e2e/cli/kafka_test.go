//go:build kafka

package cli

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// TestCommandsOnKafka types at three brokers of Apache Kafka what the other tests type at Troupe,
// and expects the same.
func TestCommandsOnKafka(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	// Kafka's defaults in place of those for tests with faults: no broker dies here.
	kafka := cluster.Start(t, 3, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}), cluster.NoVerify(),
		cluster.Set("auto.create.topics.enable", "true"),
		cluster.Set("broker.session.timeout.ms", "18000"), cluster.Set("replica.lag.time.max.ms", "30000"),
		cluster.Set("transaction.state.log.num.partitions", "3"), cluster.Set("share.coordinator.state.topic.num.partitions", "3"),
		cluster.Set("authorizer.class.name", configdef.StandardAuthorizer), cluster.Set("super.users", "User:ANONYMOUS"))
	for _, noun := range []struct {
		name string
		test func(shell)
	}{
		{"readme", readme}, {"topic", testTopics}, {"places", places}, {"epochs", epochs}, {"analyze", analyses}, {"brokers", brokers}, {"requests", requests},
		{"records", records}, {"schemas", testSchemas}, {"group", groups}, {"config", configs}, {"explain", explanations}, {"transactions", testTransactions},
		{"scripts", testKafkaScripts}, {"batches", batches}, {"reset", applicationReset}, {"measure", measures}, {"verifiable", verifies}, {"rights", testACLsAndQuotas}, {"users", testUsers},
	} {
		t.Run(noun.name, func(t *testing.T) { noun.test(shell{t: t, kafka: kafka}) })
	}
}
