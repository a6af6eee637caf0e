//go:build clients

package clients

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// TestClients runs all clients against one cluster, one after the other: each finds what those
// before it left.
func TestClients(t *testing.T) {
	c := cluster.Start(t, 3)
	for topic, partitions := range bystanders {
		c.CreateTopic(topic, partitions, 3)
	}
	for _, client := range inTurn {
		t.Run(client.name, func(t *testing.T) { client.test(t, c) })
	}
}

// What several clients do; docs/reference/compatibility.md explains the words.
const (
	theContract     = "the contract"
	theContractAnew = "the contract by the consumer protocol"
	inTransactions  = "transactions"
)

// inTurn are the parts of TestClients.
var inTurn = []struct {
	name string
	test func(*testing.T, *cluster.Cluster)
	deed
}{
	{"readme", readme, does("the README's program", byJava, byConfluent, byKafkaJS, byFranz, byKcat)},
	{"kcat", kcat, does(theContract, byKcat)},
	{"java", java, does(theContract, byJava)},
	{"java-consumer-protocol", javaConsumerProtocol, does(theContractAnew, byJava)},
	{"java-migration", javaMigration, does("from one protocol of groups to the other and back", byJava)},
	{"java-share", javaShare, does("a share group", byJava, byTools)},
	{"java-verifiable", verifiable, does("the verifiable consumers while nodes are killed", byTools)},
	{"console", console, does(theContract, byTools)},
	{"tools", tools, does("the life of a topic and of a group", byTools)},
	{"formatters", formatters, does("the formatters of internal topics", byTools)},
	{"kafka-python", kafkaPython, does(theContract, byKafkaPython)},
	{"confluent-kafka-python", confluentKafka, does(theContract, byConfluent)},
	{"confluent-kafka-consumer-protocol", confluentKafkaConsumerProtocol, does(theContractAnew, byConfluent)},
	{"kafkajs", kafkaJS, does(theContract, byKafkaJS)},
	{"platformatic", platformatic, does(theContract, byPlatformatic)},
	{"platformatic-consumer-protocol", platformaticConsumerProtocol, does(theContractAnew, byPlatformatic)},
	{"sarama", sarama, does(theContract, bySarama)},
	{"kafka-go", kafkaGo, does(theContract, byKafkaGo)},
	{"kafka-python-2.0.2", kafkaPython202, does(theContract, byKafkaPythonOld)},
	{"franz-go", franz, does(theContract, byFranz)},
	{"confluent-kafka-transactions", confluentTransactions, does(inTransactions, byConfluent)},
	{"aiokafka-transactions", aiokafkaTransactions, does(inTransactions, byAiokafka)},
	{"kafkajs-transactions", kafkaJSTransactions, does(inTransactions, byKafkaJS)},
	{"sarama-transactions", saramaTransactions, does(inTransactions, bySarama)},
	{"franz-go-transactions", franzTransactions, does(inTransactions, byFranz)},
	{"java-transactions", javaTransactions, does("copies a topic in transactions while it and a node are killed", byJava)},
	{"message-copier", messageCopier, does("`TransactionalMessageCopier` while each of three nodes is killed", byTools)},
	{"kafka-connect", connect, does("a source, exactly once, while its worker and a node are killed", byConnect)},
	{"kafka-streams", streams, does("counts words exactly once while an instance and a node are killed", byStreams)},
	{"kafka-streams-protocol", streamsProtocol, does("counts words in a streams group, from one instance to four", byStreams)},
	{"kafka-streams-scale", streamsScale, does("tasks move when their state is there", byStreams)},
	{"flink-incrementing", flinkIncrementing, does("its exactly-once sink while the job fails and a node is killed", byFlink)},
	{"flink-pooling", flinkPooling, does("that sink with a pool of transactional ids", byFlink)},
	{"spring-kafka", spring, does("a listener with transactions, some of which fail, while a node is killed", bySpring)},
}

// bystanders are topics that nobody uses and that every client has to see, with names of every kind
// that Kafka allows.
var bystanders = map[string]int32{"plain": 1, "with.dots": 3, "with_underscores": 2, "with-dashes-123": 12, "UPPER": 1}
