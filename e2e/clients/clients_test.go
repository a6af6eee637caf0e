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
	{"readme", testReadmeExamples, covers("quick start example", byJava, byConfluent, byKafkaJS, byFranz, byKcat)},
	{"kcat", testKcat, covers(coversContract, byKcat)},
	{"java", testJava, covers(coversContract, byJava)},
	{"java-consumer-protocol", testJavaConsumerProtocol, covers(coversConsumerProtocol, byJava)},
	{"java-migration", testJavaMigration, covers("group protocol upgrade and downgrade", byJava)},
	{"java-share", testJavaShareGroup, covers("share groups", byJava, byTools)},
	{"java-verifiable", testVerifiableConsumers, covers("verifiable consumers with node crashes", byTools)},
	{"console", testConsoleClients, covers(coversContract, byTools)},
	{"tools", testAdminTools, covers("topic and group administration", byTools)},
	{"formatters", testFormatters, covers("internal topic formatters", byTools)},
	{"kafka-python", testKafkaPython, covers(coversContract, byKafkaPython)},
	{"confluent-kafka-python", testConfluent, covers(coversContract, byConfluent)},
	{"confluent-kafka-consumer-protocol", testConfluentConsumerProtocol, covers(coversConsumerProtocol, byConfluent)},
	{"confluent-kafka-share", testConfluentShareGroup, covers("share groups", byConfluent)},
	{"kafkajs", testKafkaJS, covers(coversContract, byKafkaJS)},
	{"platformatic", testPlatformatic, covers(coversContract, byPlatformatic)},
	{"platformatic-consumer-protocol", testPlatformaticConsumerProtocol,
		covers(coversConsumerProtocol, byPlatformatic)},
	{"sarama", testSarama, covers(coversContract, bySarama)},
	{"kafka-go", testKafkaGo, covers(coversContract, byKafkaGo)},
	{"kafka-python-2.0.2", testKafkaPython202, covers(coversContract, byKafkaPythonOld)},
	{"franz-go", testFranz, covers(coversContract, byFranz)},
	{"confluent-kafka-transactions", testConfluentTransactions, covers(coversTransactions, byConfluent)},
	{"aiokafka-transactions", testAiokafkaTransactions, covers(coversTransactions, byAiokafka)},
	{"kafkajs-transactions", testKafkaJSTransactions, covers(coversTransactions, byKafkaJS)},
	{"sarama-transactions", testSaramaTransactions, covers(coversTransactions, bySarama)},
	{"franz-go-transactions", testFranzTransactions, covers(coversTransactions, byFranz)},
	{"java-transactions", testJavaTransactions, covers("transactional copy with client and node crashes", byJava)},
	{"message-copier", testMessageCopier, covers("`TransactionalMessageCopier` with node crashes", byTools)},
	{"kafka-connect", testConnect, covers("exactly-once source with worker and node crashes", byConnect)},
	{"kafka-streams", testStreams, covers("exactly-once word count with instance and node crashes", byStreams)},
	{"kafka-streams-protocol", testStreamsProtocol, covers("word count with KIP-1071", byStreams)},
	{"kafka-streams-scale", testStreamsScaleOut, covers("scaling with warm-up tasks", byStreams)},
	{"flink-incrementing", testFlinkIncrementing,
		covers("exactly-once sink with job failures and a node crash", byFlink)},
	{"flink-pooling", testFlinkPooling, covers("exactly-once sink with pooled transactional IDs", byFlink)},
	{"spring-kafka", testSpring, covers("transactional listener with aborts and a node crash", bySpring)},
}

// unusedTopics maps topics that every client must list to their partition counts. The names cover
// all character classes that Kafka allows.
var unusedTopics = map[string]int32{
	"plain": 1, "with.dots": 3, "with_underscores": 2, "with-dashes-123": 12, "UPPER": 1,
}
