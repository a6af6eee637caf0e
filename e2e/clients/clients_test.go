//go:build clients

package clients

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// TestClients runs all clients sequentially against one cluster, so each sees the state left by
// earlier clients.
func TestClients(t *testing.T) {
	c := cluster.Start(t, 3)
	for topic, partitions := range unusedTopics {
		c.CreateTopic(topic, partitions, 3)
	}
	for _, client := range clientTests {
		t.Run(client.name, func(t *testing.T) { client.test(t, c) })
	}
}

// Coverage descriptions shared by several clients. See docs/reference/compatibility.md.
const (
	coversContract         = "contract test"
	coversConsumerProtocol = "contract test with KIP-848"
	coversTransactions     = "transactions"
)

// clientTests lists the subtests of TestClients.
var clientTests = []struct {
	name string
	test func(*testing.T, *cluster.Cluster)
	coverage
}{
	{"readme", readme, covers("quick start example", byJava, byConfluent, byKafkaJS, byFranz, byKcat)},
	{"kcat", testKcat, covers(coversContract, byKcat)},
	{"java", testJava, covers(coversContract, byJava)},
	{"java-consumer-protocol", testJavaConsumerProtocol, covers(coversConsumerProtocol, byJava)},
	{"java-migration", testJavaMigration, covers("group protocol upgrade and downgrade", byJava)},
	{"java-share", javaShare, covers("share groups", byJava, byTools)},
	{"java-verifiable", verifiable, covers("verifiable consumers with node crashes", byTools)},
	{"console", testConsoleClients, covers(coversContract, byTools)},
	{"tools", tools, covers("topic and group administration", byTools)},
	{"formatters", testFormatters, covers("internal topic formatters", byTools)},
	{"kafka-python", kafkaPython, covers(coversContract, byKafkaPython)},
	{"confluent-kafka-python", confluentKafka, covers(coversContract, byConfluent)},
	{"confluent-kafka-consumer-protocol", confluentKafkaConsumerProtocol, covers(coversConsumerProtocol, byConfluent)},
	{"kafkajs", testKafkaJS, covers(coversContract, byKafkaJS)},
	{"platformatic", platformatic, covers(coversContract, byPlatformatic)},
	{"platformatic-consumer-protocol", platformaticConsumerProtocol, covers(coversConsumerProtocol, byPlatformatic)},
	{"sarama", testSarama, covers(coversContract, bySarama)},
	{"kafka-go", testKafkaGo, covers(coversContract, byKafkaGo)},
	{"kafka-python-2.0.2", kafkaPython202, covers(coversContract, byKafkaPythonOld)},
	{"franz-go", testFranz, covers(coversContract, byFranz)},
	{"confluent-kafka-transactions", confluentTransactions, covers(coversTransactions, byConfluent)},
	{"aiokafka-transactions", aiokafkaTransactions, covers(coversTransactions, byAiokafka)},
	{"kafkajs-transactions", kafkaJSTransactions, covers(coversTransactions, byKafkaJS)},
	{"sarama-transactions", saramaTransactions, covers(coversTransactions, bySarama)},
	{"franz-go-transactions", franzTransactions, covers(coversTransactions, byFranz)},
	{"java-transactions", testJavaTransactions, covers("transactional copy with client and node crashes", byJava)},
	{"message-copier", testMessageCopier, covers("`TransactionalMessageCopier` with node crashes", byTools)},
	{"kafka-connect", testConnect, covers("exactly-once source with worker and node crashes", byConnect)},
	{"kafka-streams", testStreams, covers("exactly-once word count with instance and node crashes", byStreams)},
	{"kafka-streams-protocol", streamsProtocol, covers("word count with KIP-1071", byStreams)},
	{"kafka-streams-scale", streamsScale, covers("scaling with warm-up tasks", byStreams)},
	{"flink-incrementing", testFlinkIncrementing, covers("exactly-once sink with job failures and a node crash", byFlink)},
	{"flink-pooling", testFlinkPooling, covers("exactly-once sink with pooled transactional IDs", byFlink)},
	{"spring-kafka", testSpring, covers("transactional listener with aborts and a node crash", bySpring)},
}

// unusedTopics maps topics that every client must list to their partition counts. The names cover
// all character classes that Kafka allows.
var unusedTopics = map[string]int32{"plain": 1, "with.dots": 3, "with_underscores": 2, "with-dashes-123": 12, "UPPER": 1}
