package supervisor

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// TestScripts runs the stories of testdata: what stands below a command is what the supervisor
// gives to the metadata when it looks next, or where everything is. What is printed now is written
// there by `go test ./actors/supervisor -rewrite`, to be read as a diff.
//
//	nodes N [racks=R]                  a cluster of them, with nothing in it
//	topic NAME partitions=P replicas=R is placed by Place
//	down N… | up N…                    nodes go and come back
//	do                                 the metadata gets the command that follows
//	look                               the supervisor looks once; its commands are carried out
//	run                                it looks until it says nothing more
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &story{supervisor: New(Limits{Moves: 6, PerNode: 2, Bytes: 1 << 30, LeaderChanges: 3})}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.step(t, d) })
	})
}

type story struct {
	*house
	supervisor *Supervisor
}

func (s *story) step(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "nodes":
		racks := 0
		d.MaybeScanArgs(t, "racks", &racks)
		s.house = newHouse(t, nodes(number(t, d, 0), racks)...)
	case "topic":
		var partitions, replicas int
		d.ScanArgs(t, "partitions", &partitions)
		d.ScanArgs(t, "replicas", &replicas)
		s.place(d.CmdArgs[0].Key, partitions, replicas)
		s.house.settle()
	case "down", "up":
		for at := range d.CmdArgs {
			s.down[metadata.NodeID(number(t, d, at))] = d.Cmd == "down"
		}
	case "do":
		var c metadata.Command
		if err := json.Unmarshal([]byte(d.Input), &c); err != nil {
			d.Fatalf(t, "%v", err)
		}
		s.must(c)
	case "look":
		return s.look()
	case "run":
		s.run()
	default:
		d.Fatalf(t, "there is no %s", d.Cmd)
	}
	return s.told()
}

func number(t *testing.T, d *datadriven.TestData, at int) int {
	n, err := strconv.Atoi(d.CmdArgs[at].Key)
	if err != nil {
		d.Fatalf(t, "%v", err)
	}
	return n
}

func (s *story) look() string {
	var out []string
	for _, c := range s.supervisor.RunRound(Input{Image: s.image(), Usable: s.usable, Seconds: 1}).Commands {
		text, err := json.Marshal(c)
		if err != nil {
			s.t.Fatalf("%v", err)
		}
		out = append(out, string(text))
		s.must(c)
	}
	s.house.settle()
	if out == nil {
		return "nothing"
	}
	return strings.Join(out, "\n")
}

// told writes where the replicas of every partition are, the preferred leader first.
func (s *story) told() string {
	var out []string
	for _, name := range slices.Sorted(maps.Keys(s.image().Topics)) {
		for _, p := range s.image().Topics[name].Partitions {
			line := fmt.Sprintf("%s-%d:", name, p.Index)
			for _, r := range p.Replicas {
				line += fmt.Sprintf(" %d", r.Node)
			}
			out = append(out, line)
		}
	}
	if out == nil {
		return "ok"
	}
	return strings.Join(out, "\n")
}
