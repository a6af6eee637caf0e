package metadata

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
)

// TestScripts runs the stories of testdata/stories: every command is given to a cluster's metadata,
// and what stands below it is why it was refused, or the replicas of every partition after it (as
// shape writes them) and the nodes that are not as usual. `go test ./raft/metadata -rewrite` writes
// what is printed now, to be read as a diff.
//
//	cluster N     begins anew, with founders 1 to N and a topic t on all of them
//	topic NAME N,… N,…   a topic with a partition on each of these lists of nodes
//	do            the command that follows, as it stands in the log; the first shard has number 256
//	seen          every shard has the members that it shall have, and its leader says so
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/stories", func(t *testing.T, path string) {
		var h *fixture
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "cluster":
				n := 0
				if _, err := fmt.Sscan(d.CmdArgs[0].Key, &n); err != nil {
					d.Fatalf(t, "%v", err)
				}
				h = newLevel2Fixture(t, n)
			case "do":
				var c Command
				if err := json.Unmarshal([]byte(d.Input), &c); err != nil {
					d.Fatalf(t, "%v", err)
				}
				if r := h.apply(c); r.Err != nil {
					return "refused: " + r.Err.Error()
				}
			case "topic":
				if r := h.apply(h.topic(t, d)); r.Err != nil {
					return "refused: " + r.Err.Error()
				}
			case "seen":
				h.seen()
			default:
				d.Fatalf(t, "there is no %s", d.Cmd)
			}
			return h.told()
		})
	})
}

func (h *fixture) topic(t *testing.T, d *datadriven.TestData) Command {
	c := &CreateTopic{Name: d.CmdArgs[0].Key, ID: TopicID{byte(h.index)}}
	for _, arg := range d.CmdArgs[1:] {
		var nodes []NodeID
		if err := json.Unmarshal([]byte("["+arg.Key+"]"), &nodes); err != nil {
			d.Fatalf(t, "%v", err)
		}
		c.Placement = append(c.Placement, nodes)
	}
	return Command{CreateTopic: c}
}

// seen has the leader of every shard tell that its members are as they shall be.
func (h *fixture) seen() {
	for _, p := range h.partitions() {
		s := MembershipReport{RaftGroup: p.RaftGroup, Version: p.Version, Index: p.ReportedIndex + 1}
		for _, r := range p.Replicas {
			if r.Role == Voter {
				s.Voters = append(s.Voters, r.ID)
			} else {
				s.Learners = append(s.Learners, r.ID)
			}
		}
		h.mustApply(Command{SettleMembers: &SettleMembers{[]MembershipReport{s}}})
	}
}

func (h *fixture) partitions() (all []*Partition) {
	i := h.m.Image()
	all = append(all, i.Meta)
	for _, name := range slices.Sorted(maps.Keys(i.Topics)) {
		all = append(all, i.Topics[name].Partitions...)
	}
	return all
}

func (h *fixture) told() string {
	var out []string
	for _, p := range h.partitions() {
		name := "__meta"
		if p.RaftGroup != MetaRaftGroup {
			name = fmt.Sprintf("%s-%d", p.Topic, p.Index)
		}
		out = append(out, name+": "+formatReplicas(p))
	}
	i := h.m.Image()
	for _, n := range slices.Sorted(maps.Keys(i.Nodes)) {
		if s := i.Nodes[n].State; s != Active {
			out = append(out, fmt.Sprintf("node %d: %v", n, s))
		}
	}
	return strings.Join(out, "\n")
}
