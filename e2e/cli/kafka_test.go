//go:build kafka

package cli

import (
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// TestCommandsOnKafka runs the command suites against three Apache Kafka brokers.
func TestCommandsOnKafka(t *testing.T) {
	kafka := startKafkaForCommands(t, configdef.StandardAuthorizer)
	for _, tc := range []struct {
		name string
		test func(shell)
	}{
		{"readme", testReadme}, {"topic", testTopics}, {"reassignment", testReassignment}, {"epochs", testTopicEpochs},
		{"analyze", testTopicAnalyze}, {"brokers", testBrokers}, {"requests", testRawRequests},
		{"records", testProduceAndConsume}, {"schemas", testSchemas}, {"config", testConfigs},
		{"explain", testExplain}, {"transactions", testTransactions},
		{"scripts", testKafkaScripts}, {"batches", testTopicBatches}, {"reset", testApplicationReset},
		{"measure", testPerfScripts}, {"rights", testACLsAndQuotas},
		{"users", testUsers},
	} {
		t.Run(tc.name, func(t *testing.T) { tc.test(shell{t: t, kafka: kafka}) })
	}
}

// The group tests write their own dead-letter records, which redrive rejects as forged if the
// cluster has an authorizer.
func TestCommandsOnKafkaWithoutAuthorizer(t *testing.T) {
	testGroups(shell{t: t, kafka: startKafkaForCommands(t, "")})
}

func startKafkaForCommands(t *testing.T, authorizer string) *cluster.Cluster {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	// No broker fails in these tests, so restore Kafka's defaults in place of the fault-test settings.
	return cluster.Start(t, 3, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}), cluster.NoVerify(),
		cluster.Set("auto.create.topics.enable", "true"),
		cluster.Set("broker.session.timeout.ms", "18000"), cluster.Set("replica.lag.time.max.ms", "30000"),
		cluster.Set("transaction.state.log.num.partitions", "3"),
		cluster.Set("share.coordinator.state.topic.num.partitions", "3"),
		cluster.Set("authorizer.class.name", authorizer), cluster.Set("super.users", "User:ANONYMOUS"))
}
