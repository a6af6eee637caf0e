package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

func testGroups(s shell) {
	s.checkCommands(
		expect{line: "produce bills a b c d", err: "4 records"},
		expect{line: "consume bills -g billing -n 3", out: "a b c"},
		expect{
			line: "group list",
			out:  "GROUP STATE TYPE PROTOCOL-TYPE COORDINATOR LAG DELETED WITHOUT-COMMIT billing Empty classic consumer",
		},
		expect{
			line: "group describe billing",
			out:  "LAG TOPIC PARTITION COMMITTED END LAG LAG-SECONDS DELETED MEMBER bills 0 3 4 1",
		},
		expect{line: "group describe billing --format json --no-time-lag", out: `"lag": 1, "lag_seconds": null`},
		expect{line: "group describe nobody billing --section summary", out: "billing Empty", err: "nobody: ", code: 1},
		expect{
			line: "group reset billing --to start",
			out:  "TOPIC PARTITION COMMITTED NEW bills 0 3 0",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{line: "group reset billing --to @0s --dry-run", out: "bills 0 3 4"},
		expect{line: "group reset billing --shift 0 --dry-run", out: "bills 0 3 3"},
		expect{line: "group reset billing --shift 0 --to end", err: "specify exactly one target", code: 2},
		expect{line: "group reset billing --shift 9223372036854775807 --dry-run", out: "bills 0 3 4"},
		expect{line: "group reset billing --shift -9223372036854775808 --dry-run", out: "bills 0 3 0"},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group billing --all-topics --shift-by 0",
			out:  "billing bills 0 3",
		},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group billing --all-topics --shift-by 9223372036854775807",
			out:  "billing bills 0 4",
		},
		expect{line: "group reset billing --shift -2 --yes", out: "bills 0 3 1"},
		expect{line: "group seek billing --to-file - --dry-run", in: "bills 0\t2\n\n", out: "bills 0 1 2"},
		expect{line: "group reset billing --offsets - --dry-run", in: "bills,0,4\n", out: "bills 0 1 4"},
		expect{
			line: "group seek billing --to-file - --yes",
			in:   "bills 0 2\nbills 1\n",
			err:  "line 2 must have the columns topic,partition,offset",
			code: 2,
		},
		expect{
			line: "group seek billing --to-file - --dry-run",
			in:   ` [{"topic": "bills", "partition": 0, "offset": 3}]`,
			out:  "bills 0 1 3",
		},
		expect{
			line: "group reset billing --offsets - --yes",
			in:   `[{"topic": "bills", "partition": 0, "at": 3}]`,
			err:  "entry 1 must have",
			code: 2,
		},
		expect{
			line: "group reset billing --offsets - --yes",
			in:   `{"bills": {"0": 3}}`,
			err:  "expected JSON such as",
			code: 2,
		},
		expect{
			line: "group reset billing --offsets - --yes",
			in:   `[{"topic": "bills", "partition": 7, "offset": 3}]`,
			err:  "partition bills-7 not found",
			code: 1,
		},
		expect{
			line: "group reset billing --offsets - --yes",
			in:   `[{"topic": "bills", "partition": 0, "offset": -1}]`,
			err:  "a non-negative offset",
			code: 2,
		},
		expect{
			line: "group reset billing --offsets - --yes",
			in:   `[{"topic": "bills", "partition": 0, "offset": 1}, {"topic": "bills", "partition": 0, "offset": 2}]`,
			err:  "entry 2",
			code: 2,
		},
		expect{line: "group reset billing --offsets - --yes", in: "[]", err: "no offsets found", code: 1},
		expect{line: "group seek other --to-group billing --topics bills --dry-run", out: "bills 0 - 1"},
		expect{line: "group reset billing", err: "specify exactly one target", code: 2},
		expect{line: "group reset new --to 2 -t bills --yes", out: "bills 0 - 2"},
		expect{line: "group reset new2 --to 2", err: "group not found", code: 1},
		expect{line: "consume bills -g billing -n 1", out: "b"},
	)
	member := s.client(kgo.ConsumeTopics("bills"), kgo.ConsumerGroup("billing"), kgo.ClientID("cashier"))
	for member.PollFetches(s.t.Context()).NumRecords() == 0 {
	}
	s.checkCommands(
		expect{line: "group describe billing --section members", out: "MEMBER INSTANCE CLIENT HOST ASSIGNED", err: ""},
		expect{line: "group reset billing --to start --yes", err: "cashier at 127.0.0.1", code: 1},
		expect{line: "group delete billing --dry-run", out: "would be rejected, has members: cashier", code: 1},
		expect{line: "group reset billing --to start --dry-run", out: "bills 0", err: "active members", code: 1},
		expect{line: "group offset-delete billing -t bills --dry-run", err: "GROUP_SUBSCRIBED_TO_TOPIC", code: 1},
		expect{line: "group delete billing --yes", err: "billing: ", code: 1},
	)
	member.Close()
	s.checkCommands(
		expect{line: "group delete billing nobody --yes", out: "billing deleted", err: "nobody: ", code: 1},
		expect{line: "group rm new --yes", out: "new deleted"},
	)
	s.checkCommands(
		expect{line: "group reset new3 --to 2 -t bills --yes", out: "bills 0 - 2"},
		expect{
			line: "group offset-delete new3 -t bills",
			out:  "bills-0 would be deleted",
			err:  "rerun with --yes",
			code: 1,
		},
		expect{
			line: "group offset-delete new3 -t bills,nothing --yes",
			out:  "bills-0 deleted",
			err:  "nothing: the group has no committed offsets",
			code: 1,
		},
		expect{
			line: "top --iterations 1 --interval 200ms",
			out:  "TOPICS TOPIC PRODUCED-PER-SECOND PARTITIONS LEADERLESS",
		},
		expect{line: "top --iterations 2 --interval 200ms --format json", out: `"topics": [`},
		expect{line: "top --interval 1ms", err: "at least", code: 2},
	)
	testConsumerProtocolGroups(s)
	testShareGroups(s)
	testRedrive(s)
}

// testConsumerProtocolGroups describes, resets and deletes a group with server-side assignment
// (KIP-848).
func testConsumerProtocolGroups(s shell) {
	member := s.client(kgo.ConsumeTopics("bills"), kgo.ConsumerGroup("modern"), kgo.ClientID("clerk"),
		kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for member.PollFetches(s.t.Context()).NumRecords() == 0 {
	}
	s.awaitOutput(expect{line: "group describe modern --section summary", out: "modern Stable consumer"})
	s.checkCommands(
		expect{line: "group describe modern --section members", out: "clerk"},
		expect{line: "group describe modern --section members", out: "bills-0"},
		expect{line: "group reset modern --to start --topic bills --yes", err: "clerk at", code: 1},
	)
	member.Close()
	s.awaitOutput(expect{line: "group reset modern --to 1 --topic bills --yes", out: "COMMITTED NEW bills 0"})
	s.checkCommands(expect{line: "group delete modern --yes", out: "modern deleted"})
}

// testShareGroups describes, resets and deletes share groups, which never expire automatically.
func testShareGroups(s shell) {
	member := s.client(kgo.ClientID("porter"))
	heartbeat := func(epoch int32, topics ...string) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = "crew", "AAAAAAAAAAAAAAAAAAAAAQ", epoch, topics
		if out, err := r.RequestWith(s.t.Context(), member); err != nil || out.ErrorCode != 0 {
			s.t.Fatalf("%+v, %v", out, err)
		}
	}
	heartbeat(0, "bills")
	s.checkCommands(
		expect{line: "group describe crew --section summary", out: "crew Stable share"},
		expect{line: "group describe crew --section lag --no-time-lag", out: "bills 0 - 4"},
		expect{line: "group delete crew --dry-run", out: "would be rejected, has members: porter", code: 1},
		expect{line: "group reset crew --to start --yes", err: "porter at", code: 1},
	)
	heartbeat(-1)
	s.checkCommands(
		expect{line: "group reset crew --to 2 --topic bills --yes", out: "bills 0 - 2"},
		expect{line: "consume bills --share-group crew --num 1", out: "c"},
		expect{
			line: "consume bills --share-group crew --exit",
			err:  "--share-group cannot be combined with --exit",
			code: 2,
		},
	)
	startOffset := troupeOrKafka(s, "3", "2") // Kafka records the acknowledgement but advances the start offset later.
	s.awaitOutput(expect{
		line: "group describe crew --section lag --no-time-lag",
		out:  "bills 0 " + startOffset + " 4 1",
	})
	s.awaitOutput(expect{line: "group reset crew --to 1 --yes", out: "bills 0 " + startOffset + " 1"})
	s.checkCommands(
		expect{line: "group reset crew2 --to-group crew --yes", out: "bills 0 - 1"},
		expect{line: "group offset-delete crew2 -t bills --yes", out: "bills-0 deleted"},
		expect{line: "top --iterations 1 --interval 200ms", out: "crew 3 - -"},
		expect{line: "group list --state Empty --type share", out: "crew Empty share share"},
		expect{line: "group delete crew --dry-run", out: "crew would be deleted"},
		expect{line: "group offset-delete crew -t bills --yes", out: "bills deleted"},
		expect{line: "group delete crew --yes", out: "crew deleted"},
	)
}

func TestLagAfterRecordsAreDeleted(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 1))}
	s.checkCommands(
		expect{line: "produce t a b c d e", err: "5 records"},
		expect{line: "group reset g --to start --topic t --yes"},
		expect{line: "topic trim t --to 3 --yes"},
		expect{line: "group describe g", out: "t 0 0 5 2"},
		expect{line: "group list --format json", out: `"lag": 2, "lost": 3,`},
		expect{line: "kafka-consumer-groups --describe --group g", out: "g t 0 0 5 5"},
	)
}

func TestGroupListShowsLag(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("t", 2))}
	producer := s.client(kgo.TransactionalID("id"), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err := producer.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	results := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}, &kgo.Record{Topic: "t", Partition: 1})
	if err := results.FirstErr(); err != nil {
		t.Fatal(err)
	}
	if err := producer.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
		t.Fatal(err)
	}
	s.checkCommands(
		expect{line: "group list --format json", out: "[]"},
		expect{line: "group reset done --to 1 --topic t --yes"}, // Only the commit markers remain.
		expect{line: "group reset late --to start --topic t --yes"},
		expect{line: "group list", out: "DELETED WITHOUT-COMMIT done Empty classic - 1 0 0 0 late Empty classic - 1 4"},
		expect{line: "group list --no-lag", out: "done Empty classic - 1 - - - late Empty classic - 1 -"},
	)
}

func TestGroupResetSelectsPartitions(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1),
		troupetest.Topic("parts", 3), troupetest.Topic("other", 1))}
	s.checkCommands(
		expect{line: "group reset picky --to-latest --topic parts:0,2 --execute", out: "NEW parts 0 - 0 parts 2 - 0"},
		expect{line: "group reset picky --to end --topic parts:1,7 --yes", err: "cannot reset parts", code: 1},
		expect{line: "group reset picky --to end --topic parts:x --yes", err: "use TOPIC:0,1", code: 2},
		expect{line: "group reset picky --to end --topic parts --dry-run", out: "parts 0 0 0 parts 1 - 0 parts 2 0 0"},
		expect{line: "group reset picky --to end --topics other,parts --dry-run", out: "other 0 - 0 parts 0 0 0"},
		expect{line: "group seek picky --to end --topics parts --dry-run", out: "parts 0 0 0 parts 1 - 0"},
		expect{line: "group seek picky --to end --topics other --yes", err: "use `troupe group reset`", code: 1},
		expect{line: "group seek picky --to-file - --yes", in: "parts 0 -1\n", err: "negative offset", code: 2},
		expect{line: "group offset-delete picky -t parts:0,2 --yes", err: "use --topic parts ", code: 2},
	)
}
