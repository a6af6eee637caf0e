//go:build with_tla

package sim

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	etcd "go.etcd.io/raft/v3"

	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// TLC is the environment variable with the class path of TLC (tla2tools.jar and
// CommunityModules-deps.jar). Without it traces are written and not validated.
const TLC = "TLC"

// Limits on events per trace and on seeds. TLC validates about 1,000 events per minute.
const (
	tracedEvents = 1600
	tracedSeeds  = 12
)

// traceLine is a line of a trace as tla/Traceetcdraft.tla of etcd/raft reads it.
type traceLine struct {
	Tag   string             `json:"tag"`
	Event *etcd.TracingEvent `json:"event"`
}

// TestTLATraces records one partition's Raft events and validates them with TLC against the
// etcd/raft TLA+ specification. Events are totally ordered, because the simulator is
// single-threaded. Use go test -artifacts to retain the traces.
func TestTLATraces(t *testing.T) {
	eventCounts := map[string]int{}
	for seed := range uint64(tracedSeeds) {
		events := recordRaftTrace(t, seed+1)
		for _, e := range events {
			eventCounts[e.Event.Name]++
		}
		path := filepath.Join(t.ArtifactDir(), fmt.Sprintf("partition-%d.ndjson", seed+1))
		write(t, path, events)
		checkTrace(t, path)
		if tools := os.Getenv(TLC); tools == "" {
			t.Logf("%s was not validated; set %s=tla2tools.jar:CommunityModules-deps.jar to run TLC", path, TLC)
		} else if err := validate(t, tools, path); err != nil {
			t.Error(err)
		} else {
			t.Logf("%s: %d events, validated", path, len(events))
		}
	}
	for _, name := range []string{"InitState", "BecomeFollower", "BecomeCandidate", "BecomeLeader", "Replicate",
		"Commit", "Ready",
		"SendAppendEntriesRequest", "ReceiveAppendEntriesRequest", "SendAppendEntriesResponse",
		"ReceiveAppendEntriesResponse",
		"SendRequestVoteRequest", "ReceiveRequestVoteRequest", "SendRequestVoteResponse",
		"ReceiveRequestVoteResponse"} {
		if eventCounts[name] == 0 {
			t.Errorf("no trace has a %s", name)
		}
	}
	if eventCounts["InitState"] <= 3*tracedSeeds || eventCounts["BecomeLeader"] <= tracedSeeds {
		t.Errorf("traces contain no restart or no re-election: %v", eventCounts)
	}
	t.Logf("%d seeds: %v", tracedSeeds, eventCounts)
}

// recordRaftTrace runs a seed and returns the first partition's Raft events.
func recordRaftTrace(t *testing.T, seed uint64) []traceLine {
	t.Helper()
	var all []traceLine
	raft.Trace = func(s storage.RaftGroupID, e *etcd.TracingEvent) {
		if s == metadata.FirstRaftGroup {
			all = append(all, traceLine{"trace", e})
		}
	}
	defer func() { raft.Trace = nil }()
	if r := Run(world.Options{Seed: seed, Scenario: "basic", Duration: 6 * time.Second}); len(r.Violations) > 0 {
		t.Errorf("seed %d: %v", seed, r.Violations)
	}
	return adaptTraceToSpec(all)
}

// adaptTraceToSpec maps pre-candidates to followers and merges the three events of a restart into
// one. The specification has no joint consensus or snapshots, so the trace ends before the first of
// either, or before a fourth replica starts.
func adaptTraceToSpec(all []traceLine) (out []traceLine) {
	seen, restarting := map[string]bool{}, map[string]bool{}
	for _, e := range all {
		node := e.Event.NodeID
		if e.Event.Role == etcd.StatePreCandidate.String() {
			e.Event.Role = etcd.StateFollower.String()
		}
		switch {
		case e.Event.Name == "ChangeConf" || e.Event.Message != nil && e.Event.Message.Type == "MsgSnap" ||
			!seen[node] && len(seen) == 3 || len(out) == tracedEvents:
			return out
		case e.Event.Name == "InitState" && seen[node]:
			restarting[node] = true
			continue
		case restarting[node] && e.Event.Name == "ApplyConfChange":
			continue
		case restarting[node]:
			e.Event.Name = "InitState"
			delete(restarting, node)
		}
		seen[node] = true
		out = append(out, e)
	}
	return out
}

func write(t *testing.T, path string, events []traceLine) {
	t.Helper()
	var b bytes.Buffer
	lines := json.NewEncoder(&b)
	for _, e := range events {
		if err := lines.Encode(e); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(path, b.Bytes(), 0o644); err != nil {
		t.Fatal(err)
	}
}

// TLC must reject a trace in which a follower acknowledges an entry that it never received.
func TestTLCRejectsInvalidTrace(t *testing.T) {
	tools := os.Getenv(TLC)
	if tools == "" {
		t.Skipf("%s is not set", TLC)
	}
	events := recordRaftTrace(t, 1)[:200]
	at := slices.IndexFunc(events, func(e traceLine) bool {
		return e.Event.Name == "ReceiveAppendEntriesRequest" && e.Event.Message.EntryLength > 0
	})
	path := filepath.Join(t.ArtifactDir(), "wrong.ndjson")
	write(t, path, slices.Delete(events, at, at+1))
	if err := validate(t, tools, path); err == nil {
		t.Fatal("TLC accepted a follower entry that was never received")
	}
}

// validate runs TLC to check the trace against the specification and its invariants.
func validate(t *testing.T, tools, path string) error {
	t.Helper()
	module, err := exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "go.etcd.io/raft/v3").Output()
	if err != nil {
		t.Fatalf("locate the etcd/raft module: %v", err)
	}
	dir := t.TempDir()
	for _, from := range []string{filepath.Join(strings.TrimSpace(string(module)), "tla"), "tla"} {
		if err := os.CopyFS(dir, os.DirFS(from)); err != nil {
			t.Fatal(err)
		}
	}
	c := exec.CommandContext(t.Context(), "java", "-XX:+UseParallelGC", "-cp", tools,
		"tlc2.TLC", "-lncheck", "final", "-metadir", filepath.Join(dir, "states"),
		"-config", "TroupeTrace.cfg", "TroupeTrace.tla")
	c.Dir, c.Env = dir, append(os.Environ(), "JSON="+path)
	out, err := c.CombinedOutput()
	if err != nil || !bytes.Contains(out, []byte("No error has been found")) {
		return fmt.Errorf("%s violates the specification: %v\n%s", path, err, out[max(0, len(out)-2000):])
	}
	return nil
}

// checkTrace verifies that events have the required fields and that each replica starts with
// InitState.
func checkTrace(t *testing.T, path string) {
	t.Helper()
	in, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer in.Close()
	nodes := map[string]bool{}
	scanner := bufio.NewScanner(in)
	scanner.Buffer(nil, 1<<20)
	for scanner.Scan() {
		var l struct {
			Tag   string                     `json:"tag"`
			Event map[string]json.RawMessage `json:"event"`
		}
		if err := json.Unmarshal(scanner.Bytes(), &l); err != nil || l.Tag != "trace" {
			t.Fatalf("invalid trace line: %s (%v)", scanner.Text(), err)
		}
		for _, field := range []string{"name", "nid", "state", "role", "log", "conf"} {
			if l.Event[field] == nil {
				t.Fatalf("no %s in %s", field, scanner.Text())
			}
		}
		var name, node string
		if json.Unmarshal(l.Event["name"], &name) != nil || json.Unmarshal(l.Event["nid"], &node) != nil {
			t.Fatalf("invalid event name or node ID in %s", scanner.Text())
		}
		if !nodes[node] && name != "InitState" {
			t.Errorf("replica %s begins with %s", node, name)
		}
		if slices.Contains([]string{
			"SendAppendEntriesRequest", "ReceiveAppendEntriesResponse", "ReceiveRequestVoteRequest",
		}, name) && l.Event["msg"] == nil {
			t.Fatalf("no message in %s", scanner.Text())
		}
		nodes[node] = true
	}
	if len(nodes) != 3 {
		t.Errorf("%s: %d replicas, want 3", path, len(nodes))
	}
}
