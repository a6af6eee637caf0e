package cli

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

func testProduceAndConsume(s shell) {
	s.checkCommands(
		expect{line: "produce greetings hello", err: "1 record written to greetings, partition 0, offset 0"},
		expect{line: "produce greetings", in: "one\ntwo\nthree", err: "3 records written to greetings"},
		expect{line: "consume greetings --exit", out: "hello one two three"},
		expect{line: "consume greetings -e -o -2", out: "two three"},
		expect{line: "consume greetings -o 1:3", out: "one two"},
		expect{line: "consume greetings -o :end --grep ^t", out: "two three"},
		expect{line: "consume greetings -n 2 -f '%o=%v;'", out: "0=hello;1=one;"},
		expect{line: "consume greetings --offset @1h:@0s", out: "hello one two three"},
		expect{line: "consume greetings --offset @1h:@30m"},
		expect{line: "consume greetings --offset someday", err: `invalid position "someday"`, code: 2},
		expect{line: "consume greetings -e -o json", err: "use --format json for JSON output", code: 2},
		expect{line: "consume nowhere -e", err: "nowhere:", code: 1},
		expect{line: "consume greetings -e -p 7", err: "greetings has no partition 7 (partition count: 1)", code: 2},
		expect{line: "consume gr.*gs --regex --exit", out: "hello one two three"},
		expect{line: "consume greeting --regex --exit", err: "no topic matches greeting", code: 1},
		expect{line: "consume gr.*gs --regex -g all -n 2", out: "hello one"},
		expect{line: "group rm all --yes", out: "all deleted"},
		expect{
			line: "topic trim greetings --to 40 --yes",
			err:  "greetings-0: offset exceeds the log end offset 4: select partitions with --partition",
			code: 1,
		},
		expect{
			line: "topic trim greetings --to 1 --dry-run",
			out:  "TOPIC PARTITION START NEW-START OFFSETS greetings 0 0 1 1",
		},
		expect{line: "topic trim greetings --to @1969-12-31T23:59:59.999Z --dry-run", out: "greetings 0 0 0 0"},
		expect{line: "consume greetings -f %q", err: "invalid format", code: 2},
		expect{line: "produce keyed -k k -H from=test -o '%k %v %o' x", out: "k x 0"},
		expect{line: "produce keyed -k k --tombstone", err: "offset 1"},
		expect{line: "produce keyed -f '%k\t%v\n'", in: "a\t1\nb\t2\n", err: "2 records"},
		expect{
			line: "produce keyed -f '%k\t%v\n'",
			in:   "a 1",
			err:  `line 1 of the input: "a 1" does not match --format`,
			code: 1,
		},
		expect{line: "produce keyed --acks some x", err: "--acks must be all, 1 or 0", code: 2},
		expect{line: "produce keyed -p 9 x", err: "keyed: after 0 records", code: 1},
		expect{
			line: "consume keyed -e --format json",
			out:  `"key":"k","value":"x","headers":[{"key":"from","value":"test"}],"partition_count":1}`,
		},
		expect{line: "consume keyed -e --format json", out: `"key":"k","value":null}`},
		expect{line: "produce bad/name x", err: "bad/name: after 0 records", code: 1},
	)
	s.t.Run("JSON round trip", func(t *testing.T) { testJSONRoundTrip(s.withTest(t)) })
	s.t.Run("large value", func(t *testing.T) { testLargeValue(s.withTest(t)) })
}

// testJSONRoundTrip checks that producing the JSON output of consume preserves a binary value.
func testJSONRoundTrip(s shell) {
	s.run("\x00\xff\x1b]0;owned\x07", "produce", "odd", "-f", "%v{re[(?s).*]}")
	first := s.run("", "consume", "odd", "-e", "-f", "json")
	s.run(first.out, "produce", "odd", "-f", "json")
	if first.code != 0 {
		s.t.Fatalf("%+v", first)
	}
	again := s.run("", "consume", "odd", "-e", "-f", "%v{hex};")
	if !strings.HasPrefix(again.out, "00ff") || strings.Count(again.out, ";") != 2 ||
		again.out[:len(again.out)/2] != again.out[len(again.out)/2:] {
		s.t.Errorf("round trip of %s\ngot %s, want two identical values", first.out, again.out)
	}
}

// testLargeValue checks that a 10 MiB value is produced and consumed unchanged.
func testLargeValue(s shell) {
	big := strings.Repeat("0123456789", 1<<20)
	s.checkCommands(
		expect{line: "topic create big -p 1 --set max.message.bytes=20000000", out: "big created"},
		expect{line: "produce big -z none", in: big, err: "1 record"},
		expect{line: "produce greetings -z none", in: big, err: "max.message.bytes", code: 1},
	)
	if got := s.run("", "consume", "big", "-e"); got.out != big+"\n" {
		s.t.Errorf("consumed value differs: got %d bytes, want %d: %s", len(got.out), len(big), got.err)
	}
}

func TestBoundedReadsTimeOutAtUnreadableRecord(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("ledger", 1))}
	s.mustRun("", "produce ledger a")
	s.cluster.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		s.cluster.KeepControl()
		response := r.ResponseKind().(*kmsg.FetchResponse)
		for _, topic := range r.(*kmsg.FetchRequest).Topics {
			response.Topics = append(response.Topics, kmsg.FetchResponseTopic{
				Topic: topic.Topic, TopicID: topic.TopicID,
				Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.KafkaStorageError.Code}},
			})
		}
		return response, nil, true
	})

	// On a busy machine, the short timeout can also expire before the read.
	for _, line := range []string{"consume ledger --exit", "topic export ledger -"} {
		s.awaitOutput(expect{line: line + " --timeout 500ms", err: "ledger-0 at offset 0 within 500ms", code: 1})
	}
}
