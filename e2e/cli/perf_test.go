package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// testPerfScripts compares the counts that the performance scripts report with the topic contents.
func testPerfScripts(s shell) {
	const write = "kafka-producer-perf-test --throughput -1 --topic "
	read := fmt.Sprintf("kafka-consumer-perf-test --timeout %d ", polltest.HangTimeout.Milliseconds())
	file := filepath.Join(s.t.TempDir(), "payloads")
	if err := os.WriteFile(file, []byte("same;same;"), 0o600); err != nil {
		s.t.Fatal(err)
	}
	s.checkCommands(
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
