package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// testPerfScripts compares the counts that the performance scripts report with the topic contents.
func testPerfScripts(s shell) {
	const write = "kafka-producer-perf-test --throughput -1 --topic "
	const read = "kafka-consumer-perf-test --timeout 120000 "
	file := filepath.Join(s.t.TempDir(), "payloads")
	if err := os.WriteFile(file, []byte("same;same;"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.checkCommands(
		expect{line: "config alter group perf-share-consumer --set share.auto.offset.reset=earliest"},
		expect{line: "topic create load packed counted chosen paced -p 1"},
		expect{line: "topic create cramped -p 1 --set max.message.bytes=1000"},
		expect{
			line: write +
				"load --num-records 1024 --record-size 1024 --warmup-records 24 --producer-props acks=1 compression.type=gzip send.buffer.bytes=1",
			out: "99.9th. 1000 steady state records sent, ",
			err: "ignored properties: send.buffer.bytes",
		},
	)
	// acks=1 does not guarantee that the records are readable yet.
	s.awaitOutput(expect{line: "kafka-get-offsets --topic load", out: "load:0:1024"})
	s.checkCommands(
		expect{line: "topic batches load --num 1", out: "gzip"},
		expect{line: write + "packed --num-records 10 --record-size 1024 --command-property compression.type=zstd"},
		expect{line: "topic batches packed --num 1", out: "zstd"},
		expect{
			line: write +
				"counted --num-records 3 --payload-monotonic --key-distribution range --record-key-range 2 --transactional-id counter",
			out: "3 records sent, ",
		},
		expect{line: `consume counted --num 3 --read-committed --format '%k=%v '`, out: "0=0 1=1 0=2"},
		expect{
			line: write + "chosen --num-records 2 --payload-delimiter ; --payload-file " + file,
			out:  "Number of records read: 2",
		},
		expect{line: "consume chosen --exit", out: "same same"},
		expect{
			line: write + "cramped --num-records 2 --record-size 20000",
			out:  "0 records sent",
			err:  "cramped: after 0 records: MESSAGE_TOO_LARGE",
			code: 1,
		},
		expect{
			line: write + "cramped --num-records 2 --record-size 20000 --transaction-duration-ms 100",
			err:  "MESSAGE_TOO_LARGE",
			code: 1,
		},
		expect{line: write + "load --num-records 1 --record-size 1 acks=1", err: "unexpected argument", code: 2},
		expect{
			line: write + "load --num-records 1 --record-size 0",
			err:  "--record-size must be between 1 and",
			code: 2,
		},
		expect{
			line: write + "load --num-records 1 --record-size 1 --command-property acks=2",
			err:  "acks must be one of",
			code: 2,
		},
		expect{
			line: "kafka-producer-perf-test --topic load --num-records 1 --record-size 1",
			err:  "--throughput must be",
			code: 2,
		},

		expect{
			line: read + "--topic load --num-records 512 --group meter --date-format | --command-property max.partition.fetch.bytes=9 --command-property auto.offset.reset=latest",
			out:  "fetch.nMsg.sec |, |, 0.5000, ",
			err:  "auto.offset.reset (omitting --from-latest sets it to earliest), max.partition.fetch.bytes (--fetch-size sets it to 1048576)",
		},
		expect{line: "group describe meter --section lag", out: "load 0 512"},
		expect{
			line: read + "--include lo.d --messages 1024 --hide-header --command-property group.protocol=consumer",
			out:  ", 1024, ",
		},
		expect{
			line: "kafka-consumer-perf-test --topic load --num-records 1 --from-latest --timeout 300",
			out:  "WARNING: Exiting before",
			err:  "0 of 1 records were read",
			code: 1,
		},
		expect{
			line: "kafka-consumer-perf-test --topic load --num-records 1 --date-format EEE",
			err:  "--date-format",
			code: 2,
		},
		expect{
			line: "kafka-share-consumer-perf-test --topic load --num-records 1024 --threads 2 --show-consumer-stats --date-format | --timeout 120000 --command-property fetch.max.bytes=9",
			out:  " |, |, 1.0000, ",
			err:  "fetch.max.bytes (--fetch-size sets it",
		},
		expect{line: "group describe perf-share-consumer --format json", out: `"total_lag": 0`},

		expect{
			line: "kafka-e2e-latency --topic probe --num-records 5 --producer-acks all --record-size 2 --record-key-size 1 --num-headers 1 --record-header-key-size 1 --record-header-size 3",
			out:  `Topic "probe" does not exist. Will create topic with 1 partition(s) and replication factor = 1 0 `,
		},
		expect{line: `consume probe --exit --offset -1 --format '%o %k %v %h{%k=%v}'`, out: "4 E EE E=EEE"},
		expect{line: "kafka-e2e-latency elsewhere:1 probe 3 0 10", err: "--producer-acks must be 1 or all", code: 2},
		expect{
			line: "kafka-e2e-latency --topic load --num-records 3 --producer-acks 1 --record-size 0 --command-property linger.ms=9",
			out:  " ms Percentiles: 50th = ",
			err:  "linger.ms (the script sets it to 0)",
		},
	)
	start := time.Now()
	s.checkCommands(expect{
		line: "kafka-producer-perf-test --topic paced --num-records 4 --record-size 1 --throughput 10 --transaction-duration-ms 1",
		out:  "4 records sent",
	})
	if took := time.Since(start); took < 290*time.Millisecond {
		s.t.Errorf("4 records at 10 per second took %v, want at least 290ms", took)
	}
	// The first transaction commits before the second record. Later transactions may hold several
	// records while the producer catches up.
	s.awaitOutput(expect{line: "topic batches paced --offset 1 --num 1", out: " commit "})
}

// testVerifiableScripts checks that the verifiable consumer reads exactly the records that the
// verifiable producer reports as acknowledged.
func testVerifiableScripts(s shell) {
	s.checkCommands(expect{line: "topic create numbers unheard -p 2"},
		expect{line: "topic create tiny -p 1 --set max.message.bytes=10"})
	// Leaders change on a busy machine.
	const write = "kafka-verifiable-producer --command-property retries=1000 "
	written := collectEvents(s, write+"--topic numbers --max-messages 20 --repeating-keys 7 --value-prefix 4")
	read := collectEvents(s, "kafka-verifiable-consumer --topic numbers --group-id checker --max-messages 20 --verbose")
	acknowledged := written["producer_send_success"]
	if len(acknowledged) != 20 || !slices.Equal(acknowledged, read["record_data"]) ||
		!strings.HasPrefix(acknowledged[2], "4.10 3 ") {
		s.t.Errorf("written: %q\nread: %q", written, read)
	}
	s.checkCommands(
		expect{
			line: "kafka-verifiable-consumer --topic numbers --group-id newer --max-messages 1 --group-protocol consumer",
			out:  `"success":true`,
		},
		expect{
			line: "kafka-verifiable-consumer --topic numbers --group-id later --max-messages 20 --enable-autocommit",
			out:  `"partitions_revoked"`,
		},
		expect{
			line: "kafka-verifiable-consumer --topic numbers --group-id none --reset-policy none",
			out:  `"shutdown_complete"`,
			code: 1,
		},
		expect{
			line: "kafka-verifiable-consumer --topic numbers --group-id g --assignment-strategy Mine",
			err:  "partition.assignment.strategy must be one of",
			code: 2,
		},
		expect{
			line: write + "--topic tiny --max-messages 1",
			out:  `"name":"producer_send_error","exception":"MESSAGE_TOO_LARGE"`,
			err:  "1 of 1 records were not",
			code: 1,
		},
		expect{line: write + "--topic unheard --max-messages 1 --acks 0", out: `"offset":-1,`},
		expect{
			line: write + "--topic unheard --max-messages 1 --value-prefix \u009b\u202e",
			out:  `"value":"\u009b\u202e.0"`,
		},
	)
	for _, group := range []string{"checker", "later"} {
		committed, err := kadm.NewClient(s.client()).FetchOffsets(s.t.Context(), group)
		if offsets := committed["numbers"]; err != nil || max(offsets[0].At, 0)+max(offsets[1].At, 0) != 20 {
			s.t.Errorf("%s has committed %v: %v", group, offsets, err)
		}
	}
}

// collectEvents runs a script and returns the sorted records from its JSON events, keyed by event
// name.
func collectEvents(s shell, line string) map[string][]string {
	got, all := s.run("", splitArgs(line)...), map[string][]string{}
	for line := range strings.Lines(got.out) {
		var e struct {
			Name, Key, Value  string
			Partition, Offset int
		}
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			s.t.Fatalf("%v: %s", err, line)
		}
		all[e.Name] = append(all[e.Name], fmt.Sprintln(e.Value, e.Key, e.Partition, e.Offset))
		slices.Sort(all[e.Name])
	}
	if got.code != 0 {
		s.t.Errorf("%s: %+v", line, got)
	}
	return all
}
