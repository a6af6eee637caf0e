//go:build kafka

package topics

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/javatools"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

// commands lists the Kafka tool invocations in order. Arguments that end in .json refer to entries
// in files.
const commands = `
topics --list
topics
topics --create --topic orders --partitions 3 --replication-factor 1
topics --create --topic orders --partitions 3
topics --create --topic orders --partitions 3 --if-not-exists
topics --create --topic plain
topics --create --topic none --partitions 0
topics --create --topic none --partitions -5
topics --create --topic none --replication-factor 3
topics --create --topic none --replication-factor 0
topics --create --topic none --replica-assignment 1,1,1
topics --create --topic none --replica-assignment 7
topics --create --topic placed --replica-assignment 1,1
topics --create --topic none --replica-assignment 1 --partitions 2
topics --create --topic a/b
topics --create --topic ..
topics --create --topic or.ders
topics --create --topic or_ders
topics --create --topic none --config retention.ms=soon
topics --create --topic none --config retention.ms=-2
topics --create --topic none --config no.such=1
topics --create --topic none --config cleanup.policy=squeeze
topics --create --topic short --config retention.ms=60000 --config cleanup.policy=compact,delete
topics --create
topics --create --topic none --config retention.ms
topics --list
topics --list --exclude-internal
topics --list --topic or.*
topics --describe
topics --describe --topic orders
topics --describe --topic orders --exclude-internal
topics --describe --topic or.*
topics --describe --topic nothing
topics --describe --topic nothing --if-exists
topics --describe --under-replicated-partitions
topics --describe --unavailable-partitions
topics --describe --under-min-isr-partitions
topics --describe --at-min-isr-partitions
topics --describe --topics-with-overrides
topics --describe --topic-id AAAAAAAAAAAAAAAAAAAAAQ
topics --alter --topic orders --partitions 5
topics --alter --topic orders --partitions 5
topics --alter --topic orders --partitions 2
topics --alter --topic nothing --partitions 2
topics --alter --topic nothing --partitions 2 --if-exists
topics --alter --topic orders --partitions 6 --replica-assignment 1,1,1,1,1,1
topics --alter --topic orders --partitions 8 --replica-assignment 1
topics --alter --topic orders
topics --alter --topic orders --config retention.ms=1
topics --describe --topic orders

get-offsets
get-offsets --topic orders
get-offsets --topic orders --partitions 0,2
get-offsets --topic orders --time earliest
get-offsets --topic orders --time -3
get-offsets --topic orders --time latest-tiered
get-offsets --topic orders --time soon
get-offsets --topic-partitions orders:0,orders:2-4,plain
get-offsets --topic-partitions orders:99
get-offsets --topic nothing
get-offsets --exclude-internal-topics

configs --describe --entity-type topics --entity-name short
configs --describe --entity-type topics --entity-name short --all
configs --describe --entity-type topics --entity-name nothing
configs --describe --entity-type topics
configs --describe --topic orders
configs --alter --entity-type topics --entity-name orders --add-config retention.ms=1000,max.message.bytes=2000
configs --alter --entity-type topics --entity-name orders --add-config cleanup.policy=[compact,delete]
configs --alter --entity-type topics --entity-name orders --add-config retention.ms=soon
configs --alter --entity-type topics --entity-name orders --add-config no.such=1
configs --alter --entity-type topics --entity-name orders --add-config min.insync.replicas=0
configs --alter --entity-type topics --entity-name orders --add-config max.compaction.lag.ms=1,min.compaction.lag.ms=2
configs --alter --entity-type topics --entity-name orders --add-config compression.type=best
configs --alter --entity-type topics --entity-name orders --add-config retention.ms
configs --alter --entity-type topics --entity-name orders --delete-config retention.ms
configs --alter --entity-type topics --entity-name orders --delete-config retention.ms
configs --alter --entity-type topics --entity-name orders --delete-config no.such
configs --alter --entity-type topics --entity-name nothing --add-config retention.ms=1
configs --alter --entity-type topics --add-config retention.ms=1
configs --alter --entity-type topics --entity-name orders
configs --describe --entity-type topics --entity-name orders
configs --describe --entity-type brokers --entity-name 1
configs --describe --entity-type brokers --entity-name 7
configs --describe --entity-type brokers --entity-name x
configs --describe --entity-type brokers --entity-default
configs --alter --entity-type brokers --entity-name 1 --add-config message.max.bytes=2000000
configs --alter --entity-type brokers --entity-default --add-config log.retention.ms=3600000
configs --alter --entity-type brokers --entity-name 1 --add-config node.id=2
configs --alter --entity-type brokers --entity-name 1 --add-config message.max.bytes=soon
configs --alter --entity-type brokers --entity-name 1 --add-config log.retention.hours=5
configs --describe --entity-type brokers --entity-name 1
configs --describe --entity-type brokers --entity-default
configs --alter --entity-type brokers --entity-name 1 --delete-config message.max.bytes
configs --alter --entity-type brokers --entity-default --delete-config log.retention.ms
configs --describe --entity-type broker-loggers --entity-name 7
configs --describe --entity-type client-metrics
configs --alter --entity-type client-metrics --entity-name m --add-config interval.ms=60000,metrics=[org.apache.kafka.producer.]
configs --alter --entity-type client-metrics --entity-name m --add-config interval.ms=1
configs --alter --entity-type client-metrics --entity-name m --add-config no.such=1
configs --describe --entity-type client-metrics --entity-name m
configs --describe --entity-type client-metrics
configs --alter --entity-type client-metrics --entity-name m --delete-config interval.ms,metrics
configs --alter --entity-type groups --entity-name g --add-config consumer.session.timeout.ms=50000
configs --alter --entity-type groups --entity-name g --add-config consumer.session.timeout.ms=1
configs --alter --entity-type groups --entity-name g --add-config no.such=1
configs --describe --entity-type groups --entity-name g
configs --describe --entity-type groups
configs --alter --entity-type groups --entity-name g --delete-config consumer.session.timeout.ms
configs --describe --entity-type nothing
configs --describe
configs

client-metrics --list
client-metrics --alter --name m --interval 60000 --metrics org.apache.kafka.consumer. --match client_id=a.*
client-metrics --alter --generate-name --interval x
client-metrics --describe --name m
client-metrics --list
client-metrics --delete --name m
client-metrics --describe --name m

delete-records --offset-json-file trim.json
delete-records --offset-json-file far.json
delete-records --offset-json-file internal.json
delete-records --offset-json-file broken.json
delete-records
get-offsets --topic orders --time earliest

leader-election --election-type preferred --topic orders --partition 0
leader-election --election-type preferred --topic nothing --partition 0
leader-election --election-type preferred --all-topic-partitions
leader-election --election-type unclean --topic orders --partition 0
leader-election --election-type sudden --all-topic-partitions

reassign --list
reassign --topics-to-move-json-file topics.json --broker-list 1 --generate
reassign --reassignment-json-file same.json --execute
reassign --reassignment-json-file same.json --verify
reassign --reassignment-json-file away.json --execute
reassign --reassignment-json-file same.json --cancel
reassign --reassignment-json-file broken.json --execute
reassign --list

log-dirs --describe --topic-list plain
log-dirs --describe --broker-list 7
log-dirs --describe --topic-list nothing

cluster cluster-id
cluster unregister --id 7
cluster list-endpoints

transactions list
transactions describe --transactional-id nothing
transactions describe-producers --topic orders --partition 0
transactions find-hanging --broker-id 1
transactions abort --topic orders --partition 0 --start-offset 0
transactions force-terminate --transactional-id nothing

topics --delete --topic nothing
topics --delete --topic nothing --if-exists
topics --delete --topic short
topics --delete --topic or.*
topics --delete
topics --list
`

// files holds the input files for commands.
var files = map[string]string{
	"trim.json":     `{"partitions": [{"topic": "orders", "partition": 0, "offset": 2}, {"topic": "orders", "partition": 1, "offset": -1}], "version": 1}`,
	"far.json":      `{"partitions": [{"topic": "orders", "partition": 0, "offset": 2000}, {"topic": "orders", "partition": 1, "offset": -5}], "version": 1}`,
	"internal.json": `{"partitions": [{"topic": "short", "partition": 0, "offset": 0}], "version": 1}`,
	"broken.json":   `{"partitions": [`,
	"topics.json":   `{"topics": [{"topic": "plain"}], "version": 1}`,
	"same.json":     `{"version": 1, "partitions": [{"topic": "plain", "partition": 0, "replicas": [1]}]}`,
	"away.json":     `{"version": 1, "partitions": [{"topic": "plain", "partition": 0, "replicas": [7]}]}`,
}

// kafkaSetupCommands remove the cluster-wide min.insync.replicas override that a new Kafka cluster
// sets for eligible leader replicas.
var kafkaSetupCommands = []string{
	"features downgrade --feature eligible.leader.replicas.version=0",
	"configs --alter --entity-type brokers --entity-default --delete-config min.insync.replicas",
}

// masks hide values that vary between runs, and intentional differences between the brokers.
var masks = []javatools.Mask{
	{Pattern: regexp.MustCompile(`\b[A-Za-z0-9_-]{22}\b`), Replacement: "ID"},
	{Pattern: regexp.MustCompile(`"(log_dirs":\["|logDir":")/[^"]*`), Replacement: `"${1}DIR`},
	{Pattern: regexp.MustCompile(`127\.0\.0\.1 +\d+`), Replacement: "ADDRESS"},
	{Pattern: regexp.MustCompile(`(?m)^\s*troupe\.\S+=.*$`), Replacement: ""}, // Troupe's own topic settings
	// Error details that only one broker includes.
	{
		Pattern: regexp.MustCompile(
			`: set it in the node's startup configuration| \(group\.[a-z., ]*\)`),
		Replacement: "",
	},
}

// propagationTimeout bounds the wait for both brokers to report the same state.
const propagationTimeout = 5 * time.Second

// readOnlyCommand matches commands that are safe to retry.
var readOnlyCommand = regexp.MustCompile(`--(describe|list|verify)\b|get-offsets| (list|describe)`)

// Kafka's topic, configuration and cluster tools print the same output for Troupe and Kafka.
func TestToolOutputMatchesKafka(t *testing.T) {
	process := javatools.Start(t)
	kafkaCluster := cluster.Start(t, 1, cluster.WithFlavor(cluster.Kafka{Jars: javatools.Jars(t)}), cluster.NoVerify())
	troupeCluster := troupetest.Start(t, troupetest.Setting("replication.factor.clamp.enable", "false"),
		troupetest.Setting("min.insync.replicas", "1")) // Match the Kafka broker's configuration.
	kafka := javatools.Operator{Java: process, Server: kafkaCluster.Seeds()[0]}
	troupe := javatools.Operator{Java: process, Server: troupeCluster.Address(1)}
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run := func(o javatools.Operator, line string) string {
		out, code := o.Run(line)
		return javatools.NormalizeOutput(out, code, masks...)
	}
	for _, line := range kafkaSetupCommands {
		if out, code := kafka.Run(line); code != 0 {
			t.Fatalf("%s: %s", line, out)
		}
	}
	total, different := 0, 0
	for line := range strings.Lines(commands) {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		line = regexp.MustCompile(`\S+\.json\b`).ReplaceAllStringFunc(line, func(name string) string {
			return filepath.Join(dir, name)
		})
		total++
		got, want := run(troupe, line), run(kafka, line)
		for began := time.Now(); got != want && readOnlyCommand.MatchString(line) &&
			time.Since(began) < propagationTimeout; {
			got, want = run(troupe, line), run(kafka, line)
		}
		if got != want {
			different++
			t.Errorf("%s\n--- troupe\n%s\n--- kafka\n%s", line, got, want)
		}
	}
	t.Logf("%d differences in %d commands", different, total)
}
