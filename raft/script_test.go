package raft

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/troupe-mq/troupe/storage"
)

// TestScripts runs the stories of testdata: a shard of three, and what stands below a command is
// how each replica is after it. `go test ./raft -rewrite` writes what is printed now, to be read as
// a diff.
//
//	campaign N              replica N stands for election
//	propose N               replica N is to append something
//	transfer N to=M         replica N hands leadership to M
//	live TICKS [cut=N]      time passes, and all is delivered and synced, but for N
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		d := newDirector(newWorld(t, 1, false))
		datadriven.RunTest(t, path, func(t *testing.T, c *datadriven.TestData) string {
			d.command(t, c)
			return d.told()
		})
	})
}

func (d *director) command(t *testing.T, c *datadriven.TestData) {
	n, err := strconv.Atoi(c.CmdArgs[0].Key)
	if err != nil {
		c.Fatalf(t, "%v", err)
	}
	if c.Cmd == "live" {
		cut := 0
		c.MaybeScanArgs(t, "cut", &cut)
		d.runTicks(n, storage.ReplicaID(cut))
		return
	}
	m := d.members[n-1]
	switch c.Cmd {
	case "campaign":
		m.replica.Campaign()
	case "propose":
		m.replica.Propose([]byte("12345678"))
	case "transfer":
		to := 0
		c.ScanArgs(t, "to", &to)
		m.replica.TransferLeadership(storage.ReplicaID(to))
	default:
		c.Fatalf(t, "there is no %s", c.Cmd)
	}
	d.settle(m)
}

func (d *director) told() string {
	roles := map[Role]string{Follower: "follows", Candidate: "stands", Leader: "leads", Learner: "learns"}
	var out []string
	for _, m := range d.members {
		s := m.replica.Status()
		out = append(out, fmt.Sprintf("%d %s in term %d, has up to %d, committed %d", m.id, roles[s.Role], s.Term, s.Last, s.Commit))
	}
	return strings.Join(out, "\n")
}
