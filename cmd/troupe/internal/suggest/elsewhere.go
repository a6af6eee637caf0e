// Package suggest knows what commands of other tools are called here, for who types one.
package suggest

import "strings"

// Names are commands of Kafka and rpk with ours, by what is typed after troupe. The page
// docs/operate/from-kafka.md has them with their flags.
var Names = map[string]string{
	"kafka-avro-console-consumer":        "consume --registry",
	"kafka-avro-console-producer":        "produce --registry",
	"kafka-broker-api-versions":          "broker apis",
	"kafka-client-metrics":               "config describe client-metrics",
	"kafka-cluster":                      "broker list",
	"kafka-console-share-consumer":       "consume --share-group",
	"kafka-delegation-tokens":            "token",
	"kafka-delete-records":               "topic trim",
	"kafka-dump-log":                     "topic batches",
	"kafka-features":                     "broker features",
	"kafka-groups":                       "group list",
	"kafka-json-schema-console-consumer": "consume --registry",
	"kafka-json-schema-console-producer": "produce --registry",
	"kafka-leader-election":              "topic elect",
	"kafka-log-dirs":                     "broker storage",
	"kafka-metadata-quorum":              "broker quorum",
	"kafka-protobuf-console-consumer":    "consume --registry",
	"kafka-protobuf-console-producer":    "produce --registry",
	"kafka-reassign-partitions":          "topic move",
	"kafka-server-start":                 "server --config",
	"kafka-share-groups":                 "group",
	"kafka-streams-groups":               "group",
	"kafka-transactions":                 "txn",

	"client-metrics":                         "config describe client-metrics",
	"cluster config":                         "config",
	"cluster health":                         "cluster status",
	"cluster info":                           "broker list",
	"cluster logdirs":                        "broker storage",
	"cluster metadata":                       "broker list",
	"cluster partitions":                     "topic move",
	"cluster partitions balancer-status":     "cluster moves",
	"cluster partitions list":                "topic describe",
	"cluster partitions move-status":         "topic moves",
	"cluster partitions transfer-leadership": "topic elect",
	"cluster quotas":                         "quota",
	"cluster quotas import":                  "quota import",
	"cluster self-test":                      "self-test",
	"cluster txn":                            "txn",
	"container":                              "dev",
	"debug":                                  "bundle",
	"group lag":                              "group describe",
	"misc errcode":                           "explain error",
	"misc errtext":                           "explain error",
	"misc probe-version":                     "broker apis --release",
	"redpanda":                               "server",
	"registry compatibility-level test":      "registry schema check-compatibility",
	"registry delete":                        "registry subject delete",
	"registry references":                    "registry schema references",
	"registry versions":                      "registry schema list",
	"security acl":                           "acl",
	"security":                               "user",
	"topic alter-config":                     "topic alter",
	"topic consume":                          "consume",
	"topic produce":                          "produce",
}

// Otherwise are Kafka's scripts that have no command here and are of no use with a node, and why.
var Otherwise = map[string]string{
	"kafka-jmx":                  "a node has no JVM: its metrics are at /metrics of metrics.listen",
	"kafka-metadata-shell":       "a node has none of Kafka's files: `troupe topic describe`, `config describe`, `acl list` and `broker list` ask a running cluster",
	"kafka-replica-verification": "Raft keeps replicas equal: /debug/replica of each node's metrics.listen has a digest to compare",
	"kafka-server-stop":          "SIGTERM stops a node, which hands over what it leads",
	"kafka-storage":              "nothing has to be formatted: `troupe server` makes its data directory",
}

// Own is how a command of another tool is named here, by the words of a command line; "" if
// none is known.
func Own(words []string) string {
	words = append([]string{strings.TrimSuffix(words[0], ".sh")}, words[1:]...)
	for n := min(len(words), 3); n > 0; n-- {
		if own := Names[strings.Join(words[:n], " ")]; own != "" {
			return own
		}
	}
	return ""
}
