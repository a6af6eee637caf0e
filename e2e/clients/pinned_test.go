//go:build clients

package clients

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// pinned is a client or a program, and where its version is decided.
type pinned struct {
	name    string
	version func(*testing.T) string
}

// everyPinned are all of them, in the order of the document.
var everyPinned = []*pinned{
	byJava, byFranz, byConfluent, byLibrdkafka, byKcat, byKafkaPython, byKafkaPythonOld, byAiokafka, byKafkaJS, byPlatformatic, bySarama, byKafkaGo,
	byTools, byStreams, byConnect, byMirrorMaker, byFlink, bySpring,
}

var (
	byJava           = &pinned{"Java", inPom("java", "kafka_2.13")} // which brings kafka-clients
	byFranz          = &pinned{"franz-go", inModule("../../go.mod", "github.com/twmb/franz-go")}
	byConfluent      = &pinned{"confluent-kafka (Python, librdkafka)", inPackage(confluentPackage)}
	byLibrdkafka     = &pinned{"librdkafka", inPackage(librdkafkaSource)}
	byKcat           = &pinned{"kcat", func(*testing.T) string { return "the machine's" }}
	byKafkaPython    = &pinned{"kafka-python", inPackage(kafkaPythonNewest)}
	byKafkaPythonOld = &pinned{"kafka-python", inPackage(kafkaPythonOld)}
	byAiokafka       = &pinned{"aiokafka", inPackage(aiokafkaPackage)}
	byKafkaJS        = &pinned{"KafkaJS", inManifest("kafkajs", "kafkajs")}
	byPlatformatic   = &pinned{"@platformatic/kafka", inManifest("platformatic", "@platformatic/kafka")}
	bySarama         = &pinned{"Sarama", inModule("go/go.mod", "github.com/IBM/sarama")}
	byKafkaGo        = &pinned{"kafka-go", inModule("go/go.mod", "github.com/segmentio/kafka-go")}
	byTools          = &pinned{"Kafka's tools", inPom("java", "kafka-tools")}
	byStreams        = &pinned{"Kafka Streams", inPom("java", "kafka-streams")}
	byConnect        = &pinned{"Kafka Connect", inPom("java", "kafka-tools")} // which brings it
	byMirrorMaker    = &pinned{"MirrorMaker 2", inPom("mirror", "connect-mirror")}
	bySpring         = &pinned{"Spring Kafka", inPom("spring", "spring-kafka")}
	byFlink          = &pinned{"Flink", func(t *testing.T) string {
		return inPom("flink", "flink-streaming-java")(t) + ", connector " + inPom("flink", "flink-connector-kafka")(t)
	}}
)

// inPackage is the version in what pip or apt-get is asked for.
func inPackage(asked string) func(*testing.T) string {
	return func(*testing.T) string { return asked[strings.LastIndex(asked, "=")+1:] }
}

func inPom(dir, artifact string) func(*testing.T) string {
	return inFile("testdata/"+dir+"/pom.xml", "<artifactId>"+regexp.QuoteMeta(artifact)+`</artifactId>\s*<version>([^<]+)<`)
}

func inManifest(dir, name string) func(*testing.T) string {
	return inFile("testdata/"+dir+"/package.json", `"`+regexp.QuoteMeta(name)+`":\s*"([^"]+)"`)
}

func inModule(file, module string) func(*testing.T) string {
	return inFile(file, `\s`+regexp.QuoteMeta(module)+` v(\S+)`)
}

// inFile is the version that a pattern finds in a file.
func inFile(file, pattern string) func(*testing.T) string {
	return func(t *testing.T) string {
		t.Helper()
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1)
		if len(found) != 1 {
			t.Fatalf("%s has %s %d times, not once: say in pinned_test.go where the version is now", file, pattern, len(found))
		}
		return strings.ReplaceAll(found[0][1], "||", "or")
	}
}
