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

// TestScripts runs the data-driven tests in testdata/scripts. Each command prints its error, or all
// partition replicas (see formatReplicas) and non-active nodes. `go test ./raft/metadata -rewrite`
// updates the expected output.
//
//	cluster N            bootstrap nodes 1 to N with a topic t on all nodes
//	topic NAME N,… N,…   create a topic with one partition per node list
//	do                   apply the JSON command in the input; Raft group IDs start at 256
//	seen                 report that every group has reached its target membership
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata/scripts", func(t *testing.T, path string) {
		var h *fixture
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			switch d.Cmd {
			case "cluster":
				n := 0
				if _, err := fmt.Sscan(d.CmdArgs[0].Key, &n); err != nil {
					d.Fatalf(t, "%v", err)
				}
				h = newFixture(t, n)

			case "do":
				var c Command
				if err := json.Unmarshal([]byte(d.Input), &c); err != nil {
					d.Fatalf(t, "%v", err)
				}
				if r := h.apply(c); r.Err != nil {
					return "refused: " + r.Err.Error()
				}

			case "topic":
				if r := h.apply(h.parseTopicCommand(t, d)); r.Err != nil {
					return "refused: " + r.Err.Error()
				}

			case "seen":
				h.reportTargetMembers()

			default:
				d.Fatalf(t, "unknown command %s", d.Cmd)
			}
			return h.formatState()
		})
	})
}

func (f *fixture) parseTopicCommand(t *testing.T, d *datadriven.TestData) Command {
	c := &CreateTopic{Name: d.CmdArgs[0].Key, ID: TopicID{byte(f.index)}}
	for _, arg := range d.CmdArgs[1:] {
		var nodes []NodeID
		if err := json.Unmarshal([]byte("["+arg.Key+"]"), &nodes); err != nil {
			d.Fatalf(t, "%v", err)
		}
		c.Placement = append(c.Placement, nodes)
	}
	return Command{CreateTopic: c}
}

// reportTargetMembers reports that every group has reached its target membership.
func (f *fixture) reportTargetMembers() {
	for _, p := range f.partitions() {
		s := MembershipReport{RaftGroup: p.RaftGroup, Version: p.Version, Index: p.ReportedIndex + 1}
		for _, r := range p.Replicas {
			if r.Role == Voter {
				s.Voters = append(s.Voters, r.ID)
			} else {
				s.Learners = append(s.Learners, r.ID)
			}
		}
		f.mustApply(Command{ReportMembership: &ReportMembership{[]MembershipReport{s}}})
	}
}

func (f *fixture) partitions() (all []*Partition) {
	i := f.m.Image()
	all = append(all, i.Meta)
	for _, name := range slices.Sorted(maps.Keys(i.Topics)) {
		all = append(all, i.Topics[name].Partitions...)
	}
	return all
}

func (f *fixture) formatState() string {
	var out []string
	for _, p := range f.partitions() {
		name := "__meta"
		if p.RaftGroup != MetaRaftGroup {
			name = fmt.Sprintf("%s-%d", p.Topic, p.Index)
		}
		out = append(out, name+": "+formatReplicas(p))
	}

	i := f.m.Image()
	for _, n := range slices.Sorted(maps.Keys(i.Nodes)) {
		if s := i.Nodes[n].State; s != Active {
			out = append(out, fmt.Sprintf("node %d: %v", n, s))
		}
	}
	return strings.Join(out, "\n")
}
