package cli

import (
	"testing"

	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
)

func TestTombstoneReachesEveryPartitionOfItsKey(t *testing.T) {
	s := shell{t: t, cluster: inprocess.Start(t, troupetest.Nodes(1), troupetest.Topic("users", 4))}
	const hashed = "users, partition 0,"
	s.checkCommands(
		expect{line: "produce users -k 42 --tombstone", err: "1 record written to " + hashed},
		expect{line: "produce users -k 42 -p 1 a"},
		expect{line: "produce users -k 42 -p 2 b"},
		expect{line: "produce users -k 421 -p 3 c"},
		expect{line: "produce users -k 42 --tombstone -p 1", err: "1 record written to users, partition 1,"},
		expect{line: "produce users -k 42 --tombstone", err: "3 records written"},
		expect{line: "consume users -p 2 -o -1 --exit -f json", out: `"key":"42","value":null`},
		expect{line: "consume users -p 3 -o -1 --exit -f %o=%v", out: "0=c"},

		expect{line: "produce users -k 42 -p 3 d"},
		expect{line: "produce users -k 42 --tombstone ''", err: "4 records written"},
		expect{line: "produce users --key= --tombstone", err: "--key is empty", code: 2},
	)
}

func TestTombstoneFailsAfterIncompleteSearch(t *testing.T) {
	s := startWithAuthorizer(t)
	s.checkCommands(expect{line: "topic create users --partitions 4"}, expect{line: "produce users -k 42 -p 1 a"})
	s.deny("read", "--topic users")

	const line = "produce users -k 42 --tombstone -o %p"
	s.checkCommands(
		expect{line: line, out: "0", err: "with --partition", code: 1},
		expect{line: line + " -p 1", out: "1"},
	)
}
