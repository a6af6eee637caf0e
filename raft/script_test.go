package raft

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/troupe-mq/troupe/storage"
)

// TestScripts runs the data-driven tests on a three-member group. Each command prints the status of
// every replica. `go test ./raft -rewrite` updates the expected output.
//
//	campaign N              start an election on replica N
//	propose N               propose an entry on replica N
//	transfer N to=M         transfer leadership from N to M
//	live TICKS [cut=N]      tick, deliver and sync, optionally isolating N
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		g := newReconfigSim(newSimGroup(t, 1, false))
		datadriven.RunTest(t, path, func(t *testing.T, c *datadriven.TestData) string {
			g.runCommand(t, c)
			return g.formatStatus()
		})
	})
}

func (rs *reconfigSim) runCommand(t *testing.T, c *datadriven.TestData) {
	n, err := strconv.Atoi(c.CmdArgs[0].Key)
	if err != nil {
		c.Fatalf(t, "%v", err)
	}

	if c.Cmd == "live" {
		cut := 0
		c.MaybeScanArgs(t, "cut", &cut)
		rs.runTicks(n, storage.ReplicaID(cut))
		return
	}

	m := rs.members[n-1]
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
		c.Fatalf(t, "unknown command %s", c.Cmd)
	}
	rs.processReady(m)
}

func (rs *reconfigSim) formatStatus() string {
	var out []string
	for _, m := range rs.members {
		s := m.replica.Status()
		out = append(out, fmt.Sprintf("%d %s in term %d, last index %d, committed %d",
			m.id, roleNames[s.Role], s.Term, s.Last, s.Commit))
	}
	return strings.Join(out, "\n")
}
