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

// TestScripts runs the datadriven tests in testdata. Each directive prints the supervisor's
// commands or the replica assignments. Update them with `go test ./actors/supervisor -rewrite`.
//
//	nodes N [racks=R]                  create an empty cluster
//	topic NAME partitions=P replicas=R create a topic with automatic placement
//	down N… | up N…                    stop or start nodes
//	do                                 apply the following metadata command
//	look                               run one round and apply its commands
//	run                                run rounds until stable
func TestScripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		s := &scriptRunner{supervisor: New(Limits{Moves: 6, PerNode: 2, Bytes: 1 << 30, LeaderChanges: 3})}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string { return s.runDirective(t, d) })
	})
}

type scriptRunner struct {
	*testCluster
	supervisor *Supervisor
}

func (s *scriptRunner) runDirective(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "nodes":
		racks := 0
		d.MaybeScanArgs(t, "racks", &racks)
		s.testCluster = newTestCluster(t, testNodes(intArg(t, d, 0), racks)...)

	case "topic":
		var partitions, replicas int
		d.ScanArgs(t, "partitions", &partitions)
		d.ScanArgs(t, "replicas", &replicas)
		s.placeTopic(d.CmdArgs[0].Key, partitions, replicas)
		s.testCluster.completeMoves()

	case "down", "up":
		for at := range d.CmdArgs {
			s.down[metadata.NodeID(intArg(t, d, at))] = d.Cmd == "down"
		}

	case "do":
		var c metadata.Command
		if err := json.Unmarshal([]byte(d.Input), &c); err != nil {
			d.Fatalf(t, "%v", err)
		}
		s.mustApply(c)

	case "look":
		return s.runRound()

	case "run":
		s.runUntilStable()

	default:
		d.Fatalf(t, "unknown directive %s", d.Cmd)
	}
	return s.formatAssignments()
}

func intArg(t *testing.T, d *datadriven.TestData, at int) int {
	n, err := strconv.Atoi(d.CmdArgs[at].Key)
	if err != nil {
		d.Fatalf(t, "%v", err)
	}
	return n
}

func (s *scriptRunner) runRound() string {
	var out []string
	for _, c := range s.supervisor.RunRound(Input{Image: s.image(), Usable: s.usable, Seconds: 1}).Commands {
		text, err := json.Marshal(c)
		if err != nil {
			s.t.Fatalf("%v", err)
		}
		out = append(out, string(text))
		s.mustApply(c)
	}
	s.testCluster.completeMoves()
	if out == nil {
		return "nothing"
	}
	return strings.Join(out, "\n")
}

// formatAssignments lists each partition's nodes, preferred leader first.
func (s *scriptRunner) formatAssignments() string {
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
