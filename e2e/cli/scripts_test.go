package cli

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// testKafkaScripts checks that the equivalents of Kafka's scripts print the output that existing
// runbooks expect.
func testKafkaScripts(s shell) {
	s.checkCommands(
		expect{line: "kafka-broker-api-versions.sh", out: "isFenced: false) -> ( Produce(0): "},
		expect{line: "kafka-cluster cluster-id", out: "Cluster ID: "},
		expect{line: "kafka-cluster unregister", err: "troupe cluster decommission", code: 2},
		expect{line: "kafka-metadata-quorum describe --status", out: `CurrentVoters: [{"id": `},
		expect{line: "kafka-metadata-quorum describe --replication", out: "Leader"},

		expect{
			line: "kafka-topics --create --topic book-1 --partitions 2 --replication-factor 3 --config retention.ms=1000",
			out:  "Created topic book-1.",
		},
		expect{line: "kafka-topics.sh --create --topic book-1", err: "TOPIC_ALREADY_EXISTS", code: 1},
		expect{line: "kafka-topics --create --topic book-1 --if-not-exists"},
		expect{line: "kafka-topics --list --topic book-.*", out: "book-1"},
		expect{line: "kafka-topics --describe --topic book-1", out: "PartitionCount: 2 ReplicationFactor: 3 Configs: "},
		expect{line: "kafka-topics --describe --topic book-1", out: "Topic: book-1 Partition: 1 Leader: "},
		expect{line: "kafka-topics --describe --topic book-2", err: "no topic matches", code: 1},
		expect{line: "kafka-topics --describe --topic book-2 --if-exists"},
		expect{line: "kafka-topics --describe --unavailable-partitions"},
		expect{line: "kafka-topics --alter --topic book-1 --partitions 3"},
		expect{line: "kafka-topics --topic book-1", err: "at least one of the flags", code: 2},
		expect{line: "kafka-topics --list --describe", err: "none of the others can be", code: 2},

		expect{
			line: "kafka-configs --alter --entity-type topics --entity-name book-1 --add-config cleanup.policy=[compact,delete],segment.ms=5000 --delete-config retention.ms",
			out:  "Completed updating config for topic book-1.",
		},
		expect{
			line: "kafka-configs --describe --topic book-1",
			out:  "Dynamic configs for topic book-1 are: cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete",
		},
		expect{
			line: "kafka-configs --describe --entity-type brokers --entity-default",
			out:  "Default configs for brokers in the cluster are:",
		},
		expect{line: "kafka-configs --describe --entity-type topics", out: "Dynamic configs for topic book-1 are:"},
		expect{
			line: "kafka-configs --alter --topic book-1 --delete-config retention.ms",
			out:  "Completed updating config for topic book-1.",
		},
		expect{
			line: "kafka-configs --alter --entity-type groups --entity-name readers --add-config consumer.session.timeout.ms=50000",
			out:  "Completed updating config for group readers.",
		},
		expect{
			line: "kafka-configs --describe --entity-type groups",
			out:  "Dynamic configs for group readers are: consumer.session.timeout.ms=50000 sensitive=false synonyms={DYNAMIC_GROUP_CONFIG:",
		},
		expect{
			line: "kafka-configs --alter --group readers --delete-config consumer.session.timeout.ms",
			out:  "Completed",
		},
		expect{
			line: "kafka-configs --describe --entity-type broker-loggers --entity-name 1",
			out:  troupeOrKafka(s, "Dynamic configs for broker-logger 1 are: root=", " root=WARN"),
		},
		expect{line: "kafka-configs --describe --entity-type broker-loggers", err: "requires --entity-name", code: 2},
		expect{
			line: "kafka-configs --describe --entity-type users --entity-type topics",
			err:  "only users and clients",
			code: 2,
		},
		expect{
			line: "kafka-configs --alter --entity-type users --add-config producer_byte_rate=1",
			err:  "once for each --entity-type",
			code: 2,
		},

		expect{line: "kafka-topics --create --topic placed --replica-assignment 1:2,3:1", out: "Created topic placed."},
		expect{
			line: "kafka-topics --describe --topic placed",
			out:  "Topic: placed Partition: 1 Leader: 3 Replicas: 3,1",
		},
		expect{line: "kafka-topics --alter --topic placed --partitions 3 --replica-assignment 1:2,3:1,2:3"},
		expect{line: "kafka-topics --describe --topic placed", out: "Partition: 2 Leader: 2 Replicas: 2,3"},
		expect{
			line: "kafka-topics --create --topic nowhere --replica-assignment 1:1",
			err:  "must be distinct broker IDs",
			code: 2,
		},
		expect{
			line: "kafka-topics --create --topic nowhere --replica-assignment 1:2,3",
			err:  "same number of replicas",
			code: 2,
		},

		expect{
			line: "kafka-console-producer --topic book-1 --property parse.key=true --property key.separator=:",
			in:   "a:1\nb:2\na:3",
		},
		expect{
			line: "kafka-console-consumer --topic book-1 --from-beginning --max-messages 3 --property print.key=true --group readers",
			out:  "b 2",
			err:  "a total of 3 messages",
		},
		expect{
			line: "kafka-console-producer --topic placed --property parse.headers=true --property parse.key=true --property null.marker=NULL",
			in:   "a:1,b:NULL\tk\tNULL\nNULL\tl\tx y\r\n",
		},
		expect{
			line: "kafka-console-consumer --include plac.* --from-beginning --max-messages 2 --property print.key=true --property print.headers=true",
			out:  "a:1,b:null k null",
		},
		expect{
			line: "kafka-console-consumer --topic placed --from-beginning --max-messages 2 --property print.key=True --property line.separator=|",
			out:  "|",
		},
		expect{
			line: "kafka-console-consumer --topic placed --property print.colour=true",
			err:  "print.colour is not supported",
			code: 2,
		},
		expect{
			line: "kafka-console-producer --topic placed --property parse.headers=true",
			in:   "x",
			err:  "missing headers.delimiter",
			code: 1,
		},
		expect{
			line: "kafka-console-producer --topic placed --property parse.colour=true",
			in:   "x",
			err:  "parse.colour is not supported",
			code: 2,
		},
		expect{line: "kafka-console-consumer --topic book-1 --timeout-ms 1", err: "a total of 0 messages"},
		expect{line: "kafka-console-consumer --topic nothing", err: "UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{
			line: "kafka-console-producer --topic book-1 --producer-property acks=most",
			in:   "x",
			err:  `got "most"`,
			code: 2,
		},
		expect{
			line: "kafka-console-producer --topic book-1 --producer.config nowhere.properties",
			in:   "x",
			err:  "open nowhere.properties: " + noSuchFile,
			code: 2,
		},
		expect{line: "kafka-get-offsets --topic book-1 --time earliest", out: "book-1:0:0 book-1:1:0 book-1:2:0"},
		expect{line: "kafka-get-offsets --topic-partitions book-1:1-3 --time earliest", out: "book-1:1:0 book-1:2:0"},
		expect{line: "kafka-get-offsets --topic-partitions book-1:x", err: "invalid filter", code: 2},
		expect{line: "kafka-get-offsets --topic nothing", err: "no topic", code: 1},

		expect{line: "kafka-consumer-groups --list", out: "readers"},
		expect{
			line: "kafka-consumer-groups --describe --group readers",
			out:  "GROUP TOPIC PARTITION CURRENT-OFFSET LOG-END-OFFSET LAG CONSUMER-ID HOST CLIENT-ID readers book-1",
			err:  "has no active members",
		},
		expect{
			line: "kafka-consumer-groups --describe --group readers --state",
			out:  "GROUP COORDINATOR (ID) ASSIGNMENT-STRATEGY STATE #MEMBERS readers 127.0.0.1:",
		},
		expect{
			line: "kafka-consumer-groups --describe --group readers --state --verbose",
			out:  "GROUP-EPOCH TARGET-ASSIGNMENT-EPOCH #MEMBERS readers",
		},
		expect{
			line: "kafka-consumer-groups --describe --group readers --members --verbose",
			out:  "#PARTITIONS CURRENT-EPOCH CURRENT-ASSIGNMENT TARGET-EPOCH TARGET-ASSIGNMENT",
		},
		expect{
			line: "kafka-consumer-groups --describe --group readers --verbose",
			out:  "PARTITION LEADER-EPOCH CURRENT-OFFSET",
		},
		expect{line: "kafka-consumer-groups --list --state Empty", out: "readers Empty"},
		expect{line: "kafka-consumer-groups --list --type classic --state stable,empty", out: "readers Classic Empty"},
		expect{line: "kafka-consumer-groups --list --state --type=share", out: "GROUP TYPE STATE"},
		expect{line: "kafka-consumer-groups --list --state asleep", err: "must be one of", code: 2},
		expect{line: "kafka-consumer-groups --list everything", err: "unexpected argument", code: 2},
		expect{line: "kafka-consumer-groups --describe --group readers --state Empty", err: "takes no value", code: 2},
		expect{line: "kafka-consumer-groups --list --verbose", err: "require --describe", code: 2},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1 --to-earliest",
			out:  "GROUP TOPIC PARTITION NEW-OFFSET readers book-1 0 0",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --all-topics --shift-by -1 --execute",
			out:  "readers book-1",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1:0,1,2 --to-offset -1",
			out:  "readers book-1 0 0 readers book-1 1 0 readers book-1 2 0",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1 --to-offset end",
			err:  "must be a number",
			code: 2,
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1:1,2 --to-offset 0 --execute",
			out:  "NEW-OFFSET readers book-1 1 0 readers book-1 2 0",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --all-topics",
			err:  "specify a reset target",
			code: 2,
		},
	)
	testOffsetExportAndImport(s)
	testResetWithoutCommittedOffsets(s)
	s.checkCommands(
		expect{
			line: "kafka-console-consumer --topic book-1 --max-messages 1 --consumer-property group.id=older --consumer-property auto.offset.reset=earliest",
			err:  "a total of 1 messages",
		},
		expect{line: "kafka-consumer-groups --describe --group older --timeout 20000", out: "older book-1"},
		expect{
			line: "kafka-consumer-groups --delete-offsets --group older --topic book-1",
			out:  "TOPIC PARTITION STATUS book-1",
		},
		expect{
			line: "kafka-consumer-groups --delete --group readers",
			out:  "Deletion of requested consumer groups ('readers') was successful.",
		},
		expect{line: "kafka-consumer-groups --describe --group readers", err: "group not found", code: 1},

		expect{line: "kafka-acls --list", err: troupeOrKafka(s, "SECURITY_DISABLED", ""), code: troupeOrKafka(s, 1, 0)},
		expect{line: "kafka-acls --add --topic book-1", err: "specify a principal", code: 2},
		expect{line: "kafka-topics --delete --topic book-1"},
	)
}

// testOffsetExportAndImport exports a group's offsets and resets the group from a file.
func testOffsetExportAndImport(s shell) {
	s.t.Helper()
	exported := s.run("", "kafka-consumer-groups", "--reset-offsets", "--group", "readers", "--topic", "book-1:1,2",
		"--to-current", "--export")
	if exported.out != "book-1,1,0\nbook-1,2,0\n" || exported.code != 0 {
		s.t.Errorf("%+v", exported)
	}
	file := filepath.Join(s.t.TempDir(), "plan.csv")
	if err := os.WriteFile(file, []byte("book-1,1,0\nbook-1,2,1000\n"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.checkCommands(
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1 --to-latest --execute",
			out:  "readers book-1",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --from-file " + file + " --execute",
			out:  "NEW-OFFSET readers book-1 1 0 readers book-1 2",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --topic book-1:1 --to-current",
			out:  "readers book-1 1 0",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group readers --group others --from-file " + file,
			err:  "line 1 must be group,topic,partition,offset",
			code: 2,
		},
		expect{line: "group reset readers --offsets " + file + " --dry-run", err: "book-1-2 to 1000", code: 1},
		expect{line: "group reset readers --offsets nowhere.csv", err: "open nowhere.csv: " + noSuchFile, code: 2},
	)
}

// testResetWithoutCommittedOffsets resets a group that has committed an offset for only one
// partition. The remaining partitions must not receive an offset, which could skip records.
func testResetWithoutCommittedOffsets(s shell) {
	s.t.Helper()
	const reset = "kafka-consumer-groups --reset-offsets --group newer "
	s.checkCommands(
		expect{line: "produce book-1 --partition 0 --key k first second", err: "2 records"},
		expect{line: reset + "--topic book-1:0 --to-earliest --execute", out: "newer book-1 0 0"},
	)
	for _, line := range []string{
		reset + "--all-topics --to-latest --dry-run --export", reset + "--all-topics --shift-by 1 --dry-run --export",
		"group reset newer --shift 1 --topic book-1 --dry-run --format awk",
	} {
		if got := s.run("", splitArgs(line)...); got.code != 0 || strings.Count(got.out, "\n") != 1 ||
			!strings.HasPrefix(got.out, "book-1") {
			s.t.Errorf("%s: got %+v, want only the partition with a committed offset", line, got)
		}
	}
	s.checkCommands(
		expect{
			line: reset + "--topic book-1 --shift-by 1 --execute",
			err:  "cannot shift book-1-1: the group has no committed offset",
			code: 1,
		},
		expect{line: reset + "--topic book-1:1 --shift-by 1 --execute", err: "cannot shift book-1-1", code: 1},
		expect{line: reset + "--topic book-1:9 --to-latest --execute", err: "no partitions selected", code: 1},
		expect{line: reset + "--topic book-1:0 --shift-by 1 --execute", out: "newer book-1 0 1"},
		expect{
			line: "group reset newer --shift 1 --topic book-1 --dry-run",
			err:  "skipping book-1-1: no committed offset",
		},
	)
}

// noSuchFile is the operating system's message for ENOENT.
var noSuchFile = syscall.ENOENT.Error()
