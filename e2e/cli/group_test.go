package cli

import (
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func groups(s shell) {
	s.expects(
		expect{line: "produce bills a b c d", err: "4 records"},
		expect{line: "consume bills -g billing -n 3", out: "a b c"},
		expect{line: "group list", out: "GROUP STATE TYPE PROTOCOL-TYPE COORDINATOR billing Empty classic consumer"},
		expect{line: "group describe billing", out: "LAG TOPIC PARTITION COMMITTED END LAG BEHIND-SECONDS MEMBER bills 0 3 4 1"},
		expect{line: "group describe billing --format json --no-times", out: `"lag": 1, "behind_seconds": null`},
		expect{line: "group describe nobody billing --section summary", out: "billing Empty", err: "nobody: ", code: 1},
		expect{line: "group reset billing --to start", out: "TOPIC PARTITION COMMITTED NEW bills 0 3 0", err: "this is the plan", code: 1},
		expect{line: "group reset billing --to @0s --dry-run", out: "bills 0 3 4"},
		expect{line: "group reset billing --shift 0 --dry-run", out: "bills 0 3 3"},
		expect{line: "group reset billing --shift 0 --to end", err: "say where to", code: 2},
		expect{line: "group reset billing --shift 9223372036854775807 --dry-run", out: "bills 0 3 4"},
		expect{line: "group reset billing --shift -9223372036854775808 --dry-run", out: "bills 0 3 0"},
		expect{line: "kafka-consumer-groups --reset-offsets --group billing --all-topics --shift-by 0", out: "billing bills 0 3"},
		expect{line: "kafka-consumer-groups --reset-offsets --group billing --all-topics --shift-by 9223372036854775807", out: "billing bills 0 4"},
		expect{line: "group reset billing --shift -2 --yes", out: "bills 0 3 1"},
		expect{line: "group seek billing --to-file - --dry-run", in: "bills 0\t2\n\n", out: "bills 0 1 2"},
		expect{line: "group reset billing --offsets - --dry-run", in: "bills,0,99\n", out: "bills 0 1 4"},
		expect{line: "group seek billing --to-file - --yes", in: "bills 0 2\nbills 1\n", err: "line 2 is to have a topic, a partition and an offset", code: 2},
		expect{line: "group seek billing --to-file - --dry-run", in: ` [{"topic": "bills", "partition": 0, "offset": 3}]`, out: "bills 0 1 3"},
		expect{line: "group reset billing --offsets - --yes", in: `[{"topic": "bills", "partition": 0, "at": 3}]`, err: "entry 1 is to have", code: 2},
		expect{line: "group reset billing --offsets - --yes", in: `{"bills": {"0": 3}}`, err: "JSON is to be as", code: 2},
		expect{line: "group reset billing --offsets - --yes", in: `[{"topic": "bills", "partition": 7, "offset": 3}]`, err: "no partition bills-7", code: 1},
		expect{line: "group reset billing --offsets - --yes", in: `[{"topic": "bills", "partition": 0, "offset": -1}]`, err: "an offset of 0 or more", code: 2},
		expect{line: "group reset billing --offsets - --yes", in: `[{"topic": "bills", "partition": 0, "offset": 1}, {"topic": "bills", "partition": 0, "offset": 2}]`, err: "entry 2", code: 2},
		expect{line: "group reset billing --offsets - --yes", in: "[]", err: "there are no offsets", code: 1},
		expect{line: "group seek other --to-group billing --topics bills --dry-run", out: "bills 0 - 1"},
		expect{line: "group reset billing", err: "say where to", code: 2},
		expect{line: "group reset new --to 2 -t bills --yes", out: "bills 0 - 2"},
		expect{line: "group reset new2 --to 2", err: "there is no such group", code: 1},
		expect{line: "consume bills -g billing -n 1", out: "b"},
	)
	member := s.client(kgo.ConsumeTopics("bills"), kgo.ConsumerGroup("billing"), kgo.ClientID("cashier"))
	for member.PollFetches(s.t.Context()).NumRecords() == 0 {
	}
	s.expects(
		expect{line: "group describe billing --section members", out: "MEMBER INSTANCE CLIENT HOST ASSIGNED", err: ""},
		expect{line: "group reset billing --to start --yes", err: "cashier at 127.0.0.1", code: 1},
		expect{line: "group delete billing --dry-run", out: "would be refused, has members: cashier"},
		expect{line: "group delete billing --yes", err: "billing: ", code: 1},
	)
	member.Close()
	s.expects(
		expect{line: "group delete billing nobody --yes", out: "billing deleted", err: "nobody: ", code: 1},
		expect{line: "group rm new --yes", out: "new deleted"},
	)
	s.expects(
		expect{line: "group reset new3 --to 2 -t bills --yes", out: "bills 0 - 2"},
		expect{line: "group offset-delete new3 -t bills", out: "bills-0 would be forgotten", err: "this is the plan", code: 1},
		expect{line: "group offset-delete new3 -t bills,nothing --yes", out: "bills-0 forgotten", err: "nothing: the group has committed nothing", code: 1},
		expect{line: "top --times 1 --every 200ms", out: "TOPICS TOPIC WRITTEN-A-SECOND PARTITIONS WITHOUT-LEADER"},
		expect{line: "top --times 2 --every 200ms --format json", out: `"topics": [`},
		expect{line: "top --every 1ms", err: "at least", code: 2},
	)
	serverSide(s)
	shared(s)
	redrives(s)
}

// serverSide: groups whose coordinator assigns the partitions (KIP-848) are shown and moved as
// others.
func serverSide(s shell) {
	member := s.client(kgo.ConsumeTopics("bills"), kgo.ConsumerGroup("modern"), kgo.ClientID("clerk"),
		kgo.ServerSideBalancer(), kgo.Balancers(kgo.RangeBalancer()), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	for member.PollFetches(s.t.Context()).NumRecords() == 0 {
	}
	s.awaits(expect{line: "group describe modern --section summary", out: "modern Stable consumer"})
	s.expects(
		expect{line: "group describe modern --section members", out: "clerk"},
		expect{line: "group describe modern --section members", out: "bills-0"},
		expect{line: "group reset modern --to start --topic bills --yes", err: "clerk at", code: 1},
	)
	member.Close()
	s.awaits(expect{line: "group reset modern --to 1 --topic bills --yes", out: "COMMITTED NEW bills 0"})
	s.expects(expect{line: "group delete modern --yes", out: "modern deleted"})
}

// shared: share groups are shown, and deleted when nobody uses them any more: they do not expire.
func shared(s shell) {
	member := s.client(kgo.ClientID("porter"))
	beat := func(epoch int32, topics ...string) {
		r := kmsg.NewPtrShareGroupHeartbeatRequest()
		r.GroupID, r.MemberID, r.MemberEpoch, r.SubscribedTopicNames = "crew", "AAAAAAAAAAAAAAAAAAAAAQ", epoch, topics
		if out, err := r.RequestWith(s.t.Context(), member); err != nil || out.ErrorCode != 0 {
			s.t.Fatalf("%+v, %v", out, err)
		}
	}
	beat(0, "bills")
	s.expects(
		expect{line: "group describe crew --section summary", out: "crew Stable share"},
		expect{line: "group describe crew --section lag --no-times", out: "bills 0 - 4"},
		expect{line: "group delete crew --dry-run", out: "would be refused, has members: porter"},
		expect{line: "group reset crew --to start --yes", err: "porter at", code: 1},
	)
	beat(-1)
	s.expects(
		expect{line: "group reset crew --to 2 --topic bills --yes", out: "bills 0 - 2"},
		expect{line: "consume bills --share-group crew --num 1", out: "c"},
		expect{line: "consume bills --share-group crew --exit", err: "--share-group goes with --num", code: 2},
	)
	at := either(s, "3", "2") // Kafka notes that the record is done with, and moves on later
	s.awaits(expect{line: "group describe crew --section lag --no-times", out: "bills 0 " + at + " 4 1"})
	s.awaits(expect{line: "group reset crew --to 1 --yes", out: "bills 0 " + at + " 1"})
	s.expects(
		expect{line: "group reset crew2 --like crew --yes", out: "bills 0 - 1"},
		expect{line: "group offset-delete crew2 -t bills --yes", out: "bills-0 forgotten"},
		expect{line: "top --times 1 --every 200ms", out: "crew 3 0"},
		expect{line: "group list --state Empty --type share", out: "crew Empty share share"},
		expect{line: "group delete crew --dry-run", out: "crew would be deleted"},
		expect{line: "group offset-delete crew -t bills --yes", out: "bills forgotten"},
		expect{line: "group delete crew --yes", out: "crew deleted"},
	)
}
