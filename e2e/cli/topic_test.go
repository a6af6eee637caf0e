package cli

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

func testTopics(s shell) {
	s.checkCommands(
		expect{
			line: "topic create orders prices --partitions 2 --set retention.ms=3600000",
			out:  "orders created, partitions: 2, replicas: 3 prices created",
		},
		expect{
			line: "topic create orders",
			err:  "orders: TOPIC_ALREADY_EXISTS: Topic 'orders' already exists. (use --if-not-exists",
			code: 1,
		},
		expect{
			line: "topic create orders more --partitions 1 --format json",
			out:  `"name": "more", "result": "created, partitions: 1, replicas: 3"`,
			err:  "orders:",
			code: 1,
		},
		expect{line: "topic create orders --if-not-exists", out: "orders exists"},
		expect{line: "topic create maybe --dry-run", out: "maybe would be created"},
		expect{line: "topic create bad/name", err: "bad/name:", code: 1},
		expect{line: "topic create bad --set nonsense", err: "not name=value", code: 2},
		expect{line: "topic create bad --set no.such=1", err: "bad:", code: 1},
		expect{
			line: "topic list",
			out: "TOPIC PARTITIONS REPLICAS LEADERLESS UNDER-REPLICATED " +
				"LOCAL-SIZE LAST-WRITE LAST-READ more 1 3 0",
		},
		expect{line: "topic ls prices --format json", out: `"topic": "prices", "partitions": 2,`},
		expect{line: "topic ls --format yaml", err: "--format must be text, json or awk", code: 2},
		expect{
			line: "topic list nowhere",
			err:  "nowhere: UNKNOWN_TOPIC_OR_PARTITION: This server does not host this topic-partition. (run `troupe topic list`",
			code: 1,
		},
		expect{line: "topic describe orders", out: "SUMMARY TOPIC ID"},
		expect{
			line: "topic describe orders nowhere --section configs",
			out:  "NAME VALUE SOURCE " + inheritedConfig(s) + "retention.ms 3600000 dynamic_topic",
			err:  "nowhere:",
			code: 1,
		},
		expect{
			line: "topic describe orders --section partitions",
			out:  "PARTITION LEADER EPOCH REPLICAS IN-SYNC OFFLINE START END 0",
		},
		expect{line: "topic describe orders --format json", out: `"offline": [], "start": 0, "end": 0`},
		expect{line: "topic alter orders --set retention.ms=1000 --dry-run", out: "orders would be altered"},
		expect{line: "topic alter orders --set retention.ms=1", out: "would be", err: "can delete existing", code: 1},
		expect{line: "topic alter orders --unset retention.ms", out: "orders altered"}, // The default is longer.
		expect{line: "topic alter orders --set retention.ms=99999999999", out: "orders altered"},
		expect{line: "topic alter orders --unset retention.ms", out: "would be", err: "rerun with --yes", code: 1},
		expect{line: "topic alter orders --unset retention.ms --set cleanup.policy=compact -y", out: "orders altered"},
		expect{line: "topic alter orders", err: "--set name=value", code: 2},
		expect{
			line: "topic describe orders --section configs",
			out:  "NAME VALUE SOURCE cleanup.policy compact dynamic_topic",
		},
		expect{line: "topic create like --like orders --replicas 2", out: "like created, partitions: 2, replicas: 2"},
		expect{
			line: "topic describe like --section configs",
			out:  "NAME VALUE SOURCE cleanup.policy compact dynamic_topic",
		},
		expect{line: "topic create like2 --like nowhere", err: "nowhere: UNKNOWN_TOPIC_OR_PARTITION", code: 1},
		expect{line: "topic list --regex 'or.*|lik'", out: "orders 2 3"},
		expect{line: "topic rm --regex lik --yes", err: "no topic matches lik", code: 1},
		expect{line: "topic rm --regex lik.* --yes", out: "like deleted"},
		expect{line: "topic add-partitions more --add 1", out: "more partitions added"},
		expect{line: "topic add-partitions more --to 4", out: "more partitions added"},
		expect{line: "topic add-partitions more --to 3", err: "more:", code: 1},
		expect{line: "topic add-partitions more", err: "specify either --add", code: 2},
		expect{line: "topic list more", out: "more 4 3"},
		expect{
			line: "topic delete more",
			out:  "more would be deleted, partitions: 4, offsets: 0",
			err:  "nothing was changed: rerun with --yes",
			code: 1,
		},
		expect{line: "topic delete more --dry-run", out: "more would be deleted"},
		expect{line: "topic rm more nowhere -y", out: "more deleted", err: "nowhere:", code: 1},
		expect{line: "topic rm orders prices -y", out: "orders deleted prices deleted"},
		expect{line: "topic list", out: "LEADERLESS UNDER-REPLICATED"},
	)
}

func TestIneffectiveSettingIsReported(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1))}
	for _, verb := range []string{"create", "alter"} {
		s.checkCommands(expect{
			line: "topic " + verb + " t --set unclean.leader.election.enable=true",
			err:  "unclean.leader.election.enable has no effect on a Troupe cluster: a partition remains",
		})
	}
}
