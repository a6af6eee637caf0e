package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const reset = "kafka-streams-application-reset --application-id "

// testApplicationReset resets an application whose ID is a prefix of another application's ID.
func testApplicationReset(s shell) {
	s.checkCommands(
		expect{
			line: "topic create sales shop-out shop-totals-changelog shop-by-user-repartition shop-eu-totals-changelog -p 1",
		},
		expect{line: "produce sales a b c"},
	)
	// A new Kafka cluster has no group coordinator yet.
	s.awaitOutput(expect{line: "group reset shop --topic sales,shop-by-user-repartition --to end --yes"})
	s.checkCommands(
		expect{
			line: reset + "shop --input-topics sales",
			err:  "to delete all, use --internal-topics shop-by-user-repartition,shop-totals-changelog,shop-eu-totals-changelog",
			code: 1,
		},
		expect{line: "group reset shop-eu --topic sales --to end --yes"},
		expect{line: "group list", out: "shop-eu"},
	)
	testResetDryRunsAndErrors(s)
	joinWithoutHeartbeats(s, "shop")
	s.checkCommands(
		expect{
			line: reset + "shop --input-topics sales",
			err:  "'shop' is still active and has following members: ",
			code: 1,
		},
		expect{
			line: reset + "shop --input-topics sales --force --dry-run",
			out:  "Force deleting all active members in the group: shop ----Dry run",
		},
		expect{line: reset + "shop", err: "still active", code: 1},
		expect{line: "group describe shop --section lag", out: "sales 0 3"},
	)
	s.awaitTopics("shop-", "shop-by-user-repartition shop-eu-totals-changelog shop-out shop-totals-changelog")
	s.checkCommands(
		expect{
			line: reset + "shop --input-topics sales --force",
			err:  "shop-eu-totals-changelog is not deleted: its name matches the internal topics of shop-eu",
			out:  "Topic: sales Partition: 0 Offset: 0 Done. Deleting inferred internal topics [shop-by-user-repartition, shop-totals-changelog] Done.",
		},
		expect{line: "group describe shop --section lag", out: "sales 0 0"},
		expect{line: "group describe shop-eu --section lag", out: "sales 0 3"},
	)
	s.awaitTopics("shop-", "shop-eu-totals-changelog shop-out")
	s.checkCommands(
		expect{line: reset + "shop-eu", err: "these topics may belong to", code: 1},
		expect{
			line: reset + "shop-eu --internal-topics shop-eu-totals-changelog",
			out:  "Skipping seek. Deleting specified internal topics [shop-eu-totals-changelog] Done.",
		},
	)
	s.awaitTopics("shop-", "shop-out")
}

// testResetDryRunsAndErrors covers invocations that must not change the cluster.
func testResetDryRunsAndErrors(s shell) {
	const dry = reset + "shop --dry-run --input-topics sales"
	s.checkCommands(
		expect{
			line: dry + " --shift-by -1",
			out:  "Reset-offsets for input topics [sales] Following input topics offsets will be reset to (for consumer group shop) Topic: sales Partition: 0 Offset: 2",
		},
		expect{line: dry + " --shift-by 9223372036854775807", out: "Offset: 3"},
		expect{
			line: dry + " --to-offset 9",
			out:  "New offset (9) is higher than latest offset. Value will be set to 3",
		},
		expect{line: dry + " --to-latest", out: "Offset: 3"},
		expect{line: dry + " --by-duration PT1H", out: "Offset: 0"},
		expect{
			line: dry + " --to-datetime 2999-01-01T00:00:00.000",
			out:  "Falling back to latest known offset. Topic: sales Partition: 0 Offset: 3",
		},
		expect{line: dry + " --from-file -", in: "sales,0,1\n", out: "Offset: 1"},
		expect{line: dry + ",shop-totals-changelog", out: "internal topics [shop-by-user-repartition]"},
		expect{line: dry + ",nowhere", out: "skipping them Topic: nowhere", err: "topic not found: nowhere", code: 1},
		expect{
			line: reset + "shop --dry-run --intermediate-topics sales",
			out:  "reset to end (for consumer group shop) Topic: sales Done.",
		},
		expect{
			line: reset + "shop --input-topics sales --from-file -",
			in:   "other,0,1\n",
			err:  "has no line for sales-0",
			code: 1,
		},
		expect{line: reset + "shop --input-topics shop-out --shift-by 1", err: "cannot shift shop-out-0", code: 1},
		expect{
			line: reset + "shop --input-topics sales --internal-topics shop-out",
			err:  "shop-out is not an internal topic of shop",
			code: 1,
		},
		expect{
			line: reset + "shop --internal-topics shop-totals-changelog,shop-eu-totals-changelog",
			err:  "nothing was changed",
			code: 1,
		},
		expect{line: reset + "shop --internal-topics=", err: "contains an empty topic name", code: 2},
		expect{line: reset + "shop --input-topics=", err: "--input-topics contains an empty topic name", code: 2},
		expect{
			line: reset + "shop --intermediate-topics sales,",
			err:  "--intermediate-topics contains an empty topic name",
			code: 2,
		},
		expect{line: dry + " --config-file=", err: "--config-file is empty", code: 2},
		expect{line: dry + " --to-datetime 20260131", err: "use the format 2026-01-31T", code: 2},
		expect{
			line: "kafka-consumer-groups --reset-offsets --group shop --topic sales --to-datetime 20260131",
			err:  "use the format 2026-01-31T",
			code: 2,
		},
		expect{line: dry + " --by-duration P99999999999999999999D", err: "must not exceed", code: 2},
		expect{line: dry + " --by-duration 1h", err: "such as P1D or PT1H30M", code: 2},
		expect{
			line: "kafka-streams-application-reset --input-topics sales",
			err:  "--application-id is required",
			code: 2,
		},
	)
}

// joinWithoutHeartbeats adds a static group member that sends no further requests.
func joinWithoutHeartbeats(s shell, group string) {
	join := kmsg.NewPtrJoinGroupRequest()
	join.Group, join.ProtocolType, join.SessionTimeoutMillis, join.RebalanceTimeoutMillis =
		group, "consumer", 300_000, 300_000
	join.InstanceID, join.Protocols = new("gone"), []kmsg.JoinGroupRequestProtocol{
		{Name: "stream", Metadata: new(kmsg.ConsumerMemberMetadata).AppendTo(nil)},
	}
	if resp, err := join.RequestWith(s.t.Context(), s.client()); err != nil || resp.ErrorCode != 0 {
		s.t.Fatal(resp, err)
	}
}

// awaitTopics waits until the topics with the given prefix equal the space-separated list want.
func (s shell) awaitTopics(prefix, want string) {
	s.t.Helper()
	ctx := polltest.Context(s.t)
	admin := kadm.NewClient(s.client(kgo.MetadataMinAge(10 * time.Millisecond)))
	for got := "?"; got != want; <-time.After(20 * time.Millisecond) {
		all, err := admin.ListTopics(ctx)
		if err != nil {
			s.t.Fatalf("%v: got topics %s, want %s", err, got, want)
		}
		got = strings.Join(slices.DeleteFunc(all.Names(), func(t string) bool { return !strings.HasPrefix(t, prefix) }),
			" ")
	}
}

// The internal topics of a streams group are determined by its topology, regardless of their names.
func TestApplicationResetUsesStreamsTopology(t *testing.T) {
	s := shell{
		t: t,
		cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("shop-users-changelog", 1),
			troupetest.Topic("shop-eu-totals-changelog", 1),
			troupetest.Setting("group.streams.max.session.timeout.ms", "600000"),
			troupetest.Setting("group.streams.session.timeout.ms", "600000")),
	}
	s.checkCommands(expect{line: "group reset shop-eu --topic shop-users-changelog --to end --yes"})
	k := s.client()
	join := kmsg.NewPtrStreamsGroupHeartbeatRequest()
	join.Group, join.MemberID, join.ProcessID, join.RebalanceTimeoutMillis = "shop", "gone", new("gone"), 300_000
	join.ActiveTasks, join.StandbyTasks, join.WarmupTasks = []kmsg.TaskIDs{}, []kmsg.TaskIDs{}, []kmsg.TaskIDs{}
	join.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
		Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{
			{
				SubtopologyID:        "0",
				SourceTopics:         []string{"shop-users-changelog"},
				StateChangelogTopics: []kmsg.TopicInfo{{Topic: "shop-eu-sales-changelog"}},
			},
		},
	}
	// Its coordinator may be loading.
	for end := polltest.Deadline(); ; <-time.After(20 * time.Millisecond) {
		resp, err := join.RequestWith(t.Context(), k.SeedBrokers()[0])
		if err == nil && resp.ErrorCode == 0 {
			break
		}
		if time.Now().After(end) {
			t.Fatal(resp, err)
		}
	}
	s.awaitTopics("shop-", "shop-eu-sales-changelog shop-eu-totals-changelog shop-users-changelog")
	s.checkCommands(
		expect{line: reset + "shop", err: "still active", code: 1},
		expect{line: reset + "shop --force", out: "Deleting inferred internal topics [shop-eu-sales-changelog] Done."},
		expect{line: reset + "shop --input-topics shop-users-changelog", out: "Offset: 0 Done."},
	)
	s.awaitTopics("shop-", "shop-eu-totals-changelog shop-users-changelog")
}
