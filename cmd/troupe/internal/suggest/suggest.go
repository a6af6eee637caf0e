// Package suggest provides aliases and error hints for the commands of other Kafka tools, and
// corrections of misspelled names.
package suggest

import "strings"

// Equivalents maps Kafka scripts and the commands of other tools to similar Troupe commands.
var Equivalents = map[string]string{
	"kafka-avro-console-consumer":        "consume --registry",
	"kafka-avro-console-producer":        "produce --registry",
	"kafka-client-metrics":               "config describe client-metrics",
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
	"kafka-protobuf-console-consumer":    "consume --registry",
	"kafka-protobuf-console-producer":    "produce --registry",
	"kafka-reassign-partitions":          "topic move",
	"kafka-server-start":                 "server --config",
	"kafka-share-groups":                 "group",
	"kafka-streams-groups":               "group",
	"kafka-transactions":                 "txn",

	"alter topic":                            "topic alter",
	"client-metrics":                         "config describe client-metrics",
	"cluster config":                         "config",
	"cluster config get":                     "config describe broker all",
	"cluster config set":                     "config alter broker all --set NAME=VALUE",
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
	"container":                              "dev",
	"debug":                                  "bundle",
	"group lag":                              "group describe",
	"misc errtext":                           "explain error",
	"misc probe-version":                     "broker apis --release",
	"redpanda":                               "server",
	"registry compatibility-level test":      "registry schema check-compatibility",
	"registry delete":                        "registry subject delete",
	"registry references":                    "registry schema references",
	"registry versions":                      "registry schema list",
	"reset offset":                           "group reset",
	"security":                               "user",
	"status":                                 "cluster status",
	"user update":                            "user set-password",
}

// Inapplicable maps Kafka scripts that do not apply to Troupe to an explanation.
var Inapplicable = map[string]string{
	"kafka-jmx": "Troupe has no JVM; scrape /metrics at the http.listen address",
	"kafka-metadata-shell": "Troupe does not use Kafka's metadata files; query a running cluster with `troupe " +
		"topic describe`, `config describe`, `acl list` or `broker list`",
	"kafka-replica-verification": "Raft keeps replicas consistent; to verify, compare the /debug/replica digests at " +
		"each node's http.listen address",
	"kafka-server-stop": "send SIGTERM to transfer leadership and stop a node",
	"kafka-storage":     "storage does not need formatting; `troupe server` creates its data directory",
}

// FindEquivalent returns the Troupe command for the longest known prefix of words, or "" if no
// prefix matches. words must not be empty.
func FindEquivalent(words []string) string {
	words = append([]string{strings.TrimSuffix(words[0], ".sh")}, words[1:]...)
	for n := min(len(words), 3); n > 0; n-- {
		if equivalent := Equivalents[strings.Join(words[:n], " ")]; equivalent != "" {
			return equivalent
		}
	}
	return ""
}
