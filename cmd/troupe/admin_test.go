package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/recovery"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/web/httpapi"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// fakeCluster is an admin API backend with one failed node. It records mutating requests.
type fakeCluster struct {
	httpapi.Node
	requests []string
	statuses []supervisor.NodeStatus // successive results of Cluster, if set
}

func (f *fakeCluster) Health(context.Context) clusterhealth.Cluster {
	return clusterhealth.Cluster{ClusterID: "theid", MetaLeader: -1,
		Nodes: []clusterhealth.Node{{ID: 7, State: "active"}},
		Problems: []clusterhealth.Problem{
			{Kind: clusterhealth.NodeDown, Node: 7, Partition: "t-0", MS: 61_000, Reason: "test failure"},
		}}
}

func (f *fakeCluster) StopBlockers(_ context.Context, n metadata.NodeID) []string {
	if n == 7 {
		return []string{"t-0: no other replica"}
	}
	return nil
}

func (f *fakeCluster) SetMaintenance(_ context.Context, n metadata.NodeID, on bool) error {
	f.requests = append(f.requests, fmt.Sprint(n, on))
	if n == 9 {
		return protocol.Errorf(kerr.BrokerIDNotRegistered, "node 9 is not registered")
	}
	return nil
}

func (f *fakeCluster) PlanRecovery(_ context.Context, lost []metadata.NodeID) (recovery.Plan, error) {
	p := recovery.Plan{ID: "theplan", Lost: lost, Intact: 4}
	if len(lost) != 1 {
		p.Recreations = []recovery.Recreation{{Name: "t-9"}}
		p.Consequences = []string{"Groups lose their offsets."}
		p.Steps = []recovery.Step{
			{
				Name:          "t-0",
				Node:          1,
				Replica:       77,
				Lost:          []storage.ReplicaID{78, 79},
				Survivors:     1,
				Voters:        3,
				HighWatermark: 123,
				Uncommitted:   2,
			},
		}
	}
	return p, nil
}

func (f *fakeCluster) Recover(_ context.Context, lost []metadata.NodeID, plan string) (recovery.Plan, error) {
	f.requests = append(f.requests, fmt.Sprint(lost, plan))
	return recovery.Plan{}, nil
}

func (f *fakeCluster) Topic(_ context.Context, topic string) ([]node.ReplicaStatus, error) {
	return []node.ReplicaStatus{{Partition: 1, Node: 7, Role: "reader", Pending: true, Lag: -1}}, nil
}

func (f *fakeCluster) SetReadOnlyReplicas(_ context.Context, topic string, n int) error {
	f.requests = append(f.requests, fmt.Sprint(topic, n))
	return nil
}

func (f *fakeCluster) Promote(_ context.Context, topic string, partition int32, n metadata.NodeID) error {
	f.requests = append(f.requests, fmt.Sprint(topic, partition, n))
	return nil
}

func (f *fakeCluster) Cluster(context.Context) (node.ClusterStatus, error) {
	if len(f.statuses) > 0 {
		now := f.statuses[0]
		f.statuses = f.statuses[1:]
		return node.ClusterStatus{Status: supervisor.Status{Nodes: []supervisor.NodeStatus{now}}}, nil
	}
	return node.ClusterStatus{Status: supervisor.Status{
		Nodes: []supervisor.NodeStatus{
			{ID: 7, State: "draining", Drain: &supervisor.DrainStatus{Partitions: 3, Bytes: 30 << 20, Seconds: 10}},
		},
		Running: []supervisor.MoveStatus{
			{
				Topic:     "t",
				Partition: 4,
				To:        []metadata.NodeID{8},
				From:      []metadata.NodeID{7},
				Done:      0.5,
				BytesLeft: 1 << 20,
			},
		},
		BytesPerSec: 3 << 20,
	}}, nil
}

func (f *fakeCluster) SubmitAdminCommand(_ context.Context, c metadata.Command) error {
	body, err := c.Encode()
	if err != nil {
		return err
	}
	f.requests = append(f.requests, string(body[1:]))
	if c.DrainNode != nil && c.DrainNode.Node == 9 {
		return protocol.Errorf(kerr.InvalidReplicationFactor, "node 9 is the last one")
	}
	return nil
}

func (f *fakeCluster) CheckDecommission(n metadata.NodeID) error {
	if n == 4 {
		return protocol.Errorf(kerr.InvalidRequest, "the remaining voters would have no quorum")
	}
	return nil
}

func (f *fakeCluster) PlanReplacement(_ context.Context, n metadata.NodeID) (node.Replacement, error) {
	switch n {
	case 7:
		return node.Replacement{Consequences: []string{"t-0: no other replica"}}, nil
	case 6:
		return node.Replacement{Draining: true}, nil
	case 5:
		return node.Replacement{Incarnation: 1<<63 + 1}, nil
	}
	return node.Replacement{}, nil
}

func (f *fakeCluster) Replace(_ context.Context, r node.ReplaceRequest) error {
	f.requests = append(f.requests, fmt.Sprintf("%+v", r))
	return nil
}

// Replace prints the consequences and requires confirmation before it marks a disk as lost.
func TestReplaceRequiresConfirmation(t *testing.T) {
	s := &fakeCluster{}
	out, err := runAdminWithInput(t, s, "yes\n", "cluster", "replace", "7")
	if err == nil || !strings.Contains(out, "t-0: no other replica") || len(s.requests) > 0 {
		t.Fatalf("%q, %v, got requests %v", out, err, s.requests)
	}
	if _, err := runAdminWithInput(t, s, "", "cluster", "replace", "7"); err == nil ||
		!strings.Contains(err.Error(), "--accept-data-loss") || len(s.requests) > 0 {
		t.Fatalf("%v, got requests %v", err, s.requests)
	}
	if _, err := runAdminWithInput(t, s, confirmationPhrase+"\n", "cluster", "replace", "7"); err != nil ||
		len(s.requests) != 1 {
		t.Fatalf("%v, got requests %v", err, s.requests)
	}
	if _, err := runAdmin(t, s, "cluster", "replace", "7", "--accept-data-loss"); err != nil || len(s.requests) != 2 {
		t.Fatalf("%v, got requests %v", err, s.requests)
	}
	if out, err := runAdmin(t, s, "cluster", "replace", "6", "--yes"); err != nil ||
		!strings.Contains(out, "still being decommissioned") {
		t.Fatalf("%q, %v", out, err)
	}
}

// The server must learn whether the operator accepted a loss, because it evaluates the plan again.
func TestReplaceSendsAcceptance(t *testing.T) {
	for _, c := range []struct {
		args, input string
		want        bool
	}{
		{args: "8 --yes", want: false},
		{args: "8 --accept-data-loss", want: true},
		{args: "7", input: confirmationPhrase + "\n", want: true},
	} {
		s := &fakeCluster{}
		if _, err := runAdminWithInput(t, s, c.input, strings.Fields("cluster replace "+c.args)...); err != nil {
			t.Fatalf("replace %s: %v", c.args, err)
		}

		got, want := fmt.Sprint(s.requests), fmt.Sprint("AcceptDataLoss:", c.want)
		if !strings.Contains(got, want) {
			t.Errorf("replace %s: got requests %s, want %s", c.args, got, want)
		}
	}
}

// The prompt must not block on a pipe that stays open without input.
func TestConfirmTimesOutOnIdlePipe(t *testing.T) {
	in, open := io.Pipe()
	defer open.Close()
	c := &cobra.Command{}
	c.SetIn(in)
	c.SetOut(io.Discard)
	if err := confirmDataLoss(c, "Type %q"); !errors.Is(err, errNoConfirmation) {
		t.Error(err)
	}
}

func TestDecommissionIsCheckedByServer(t *testing.T) {
	s := &fakeCluster{}
	for _, flag := range []string{"--dry-run", "--yes"} {
		_, err := runAdmin(t, s, "cluster", "decommission", "4", flag)
		if want := "no quorum"; !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got error %v, want %q", flag, err, want)
		}
	}
	if len(s.requests) > 0 {
		t.Errorf("got requests %v, want none", s.requests)
	}

	if _, err := runAdmin(t, s, "cluster", "decommission", "4", "--cancel"); err != nil {
		t.Errorf("--cancel: got error %v, want success", err)
	}
}

func TestNodesAreDecommissionedAndReplaced(t *testing.T) {
	s := &fakeCluster{}
	for _, args := range [][]string{
		{"decommission", "7", "--yes"}, {"decommission", "7", "--cancel"},
		{"replace", "8", "--yes"}, {"replace", "5", "--yes"},
	} {
		if out, err := runAdmin(t, s, append([]string{"cluster"}, args...)...); err != nil || out == "" {
			t.Fatalf("%v: %q, %v", args, out, err)
		}
	}
	want := `[{"DrainNode":{"Node":7,"Cancel":false}} {"DrainNode":{"Node":7,"Cancel":true}} ` +
		`{Node:8 Incarnation:0 AcceptDataLoss:false} {Node:5 Incarnation:9223372036854775809 AcceptDataLoss:false}]`
	if got := fmt.Sprint(s.requests); got != want {
		t.Fatalf("got requests %s, want %s", got, want)
	}
	if _, err := runAdmin(t, s, "cluster", "decommission", "9", "--yes"); err == nil ||
		!strings.Contains(err.Error(), "the last one") {
		t.Fatalf("got %v, want the server's rejection", err)
	}
	if _, err := runAdmin(t, s, "cluster", "decommission", "nine", "--yes"); err == nil ||
		!strings.Contains(err.Error(), "invalid node ID") {
		t.Fatalf("got %v, want an invalid node ID error", err)
	}
}

// The --wait flag tolerates a plan that predates the request, and compares node IDs numerically.
func TestDecommissionWait(t *testing.T) {
	longtest.Require(t)
	before, during, gone := supervisor.NodeStatus{ID: 7}, supervisor.NodeStatus{
		ID: 7, Drain: &supervisor.DrainStatus{Partitions: 3},
	}, supervisor.NodeStatus{ID: 8}
	for _, test := range []struct {
		statuses   []supervisor.NodeStatus
		wantOutput string
		err        string
	}{
		{[]supervisor.NodeStatus{before, during, gone}, "node 7: 3 partitions to move node 7 was removed",
			""},
		{[]supervisor.NodeStatus{during, before, gone}, "node 7: 3 partitions",
			"node 7 is no longer being decommissioned"},
	} {
		out, err := runAdmin(t, &fakeCluster{statuses: test.statuses},
			"cluster", "decommission", "07", "--wait", "--yes")
		if !strings.HasPrefix(out, test.wantOutput) || (err != nil) != (test.err != "") ||
			err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("%q, %v", out, err)
		}
	}
}

func TestMovesOmitUnknownValues(t *testing.T) {
	for bytes, want := range map[int64]string{0: "planned 0\n", 2 << 20: "planned 0, 2 MiB remaining\n"} {
		var out strings.Builder
		printMoves(&out, adminapi.Moves{RemainingBytes: bytes})
		if !strings.HasSuffix(out.String(), want) {
			t.Errorf("got %q, want suffix %q", out.String(), want)
		}
	}
}

func TestMovesAreShown(t *testing.T) {
	out, err := runAdmin(t, &fakeCluster{}, "cluster", "moves")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"node 7: 3 partitions to move, 30 MiB remaining at 3.0 MiB/s, about 10s", "t-4", "50 %", "moving 1, planned 0",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("output does not contain %q:\n%s", want, out)
		}
	}
}

// runAdmin runs a command against s and returns its output with normalized whitespace.
func runAdmin(t *testing.T, s httpapi.Node, args ...string) (string, error) {
	t.Helper()
	return runAdminWithInput(t, s, "", args...)
}

// runAdminWithInput is like runAdmin but provides standard input.
func runAdminWithInput(t *testing.T, s httpapi.Node, typed string, args ...string) (string, error) {
	t.Helper()
	server := httptest.NewServer(httpapi.Handler(httpapi.Options{
		Node:    s,
		Metrics: http.NotFoundHandler(),
		Gate:    httpauth.New(httpauth.Options{Token: os.Getenv("TROUPE_ADMIN_TOKEN")}),
	}))
	defer server.Close()
	c := rootCommand()
	var out strings.Builder
	c.SetOut(&out)
	c.SetErr(&out)
	c.SetIn(strings.NewReader(typed))
	c.SetArgs(append(args, "--address", strings.TrimPrefix(server.URL, "http://")))
	err := c.Execute()
	return strings.Join(strings.Fields(out.String()), " "), err
}

func TestAdminCommands(t *testing.T) {
	for _, test := range []struct {
		args       string
		wantOutput string
		err        string // expected error substring; empty for success
	}{
		{"cluster status", "cluster theid: NOT healthy; metadata leader: unknown NODE UP",
			"the cluster is not healthy"},
		{"cluster status", "node-down 7 t-0 - 1m1s test failure", "not healthy"},
		{"cluster status --json", `"reason": "test failure"`, "not healthy"},
		{"cluster status -o json", `"reason": "test failure"`, "not healthy"},
		{"cluster moves --format yaml", "", "--format must be text or json"},
		{"cluster can-restart 7", "t-0: no other replica", "node 7 should not be stopped now"},
		{"cluster can-restart 3", "node 3 can be stopped", ""},
		{"cluster can-restart nine", "", `invalid node ID: "nine"`},
		{"cluster maintenance on 3", "node 3 is in maintenance", ""},
		{"cluster maintenance off 3", "node 3 is active", ""},
		{"cluster maintenance on 9", "", "node 9 is not registered"},
		{"cluster maintenance perhaps 3", "", "expected on or off"},
		{"topic describe t", "1 7 reader (pending) NO NO unknown", ""},
		{"topic describe t --json", `"role": "reader"`, ""},
		{"topic describe t --replicas -o json", `"role": "reader"`, ""},
		{"topic alter t", "", "--read-replicas is required"},
		{"topic alter t --read-replicas 2", "every partition of t will have 2", ""},
		{"topic alter t --read-replicas 0 --dry-run", "", "--dry-run cannot be combined with --read-replicas"},
		{"topic alter t --read-replicas 1 --set retention.ms=1", "", "--set cannot be combined with --read-replicas"},
		{"topic alter t --read-replicas 1 --unset retention.ms", "", "--unset cannot be combined with --read-replicas"},
		{"topic describe t --replicas --section summary", "", "--section cannot be combined with --replicas"},
		{"topic promote t 0 7", "t-0 on node 7 will become a voter", ""},
		{"topic promote t zero 7", "", `partition is not a number: "zero"`},
	} {
		s := &fakeCluster{}
		out, err := runAdmin(t, s, strings.Fields(test.args)...)
		if !strings.Contains(out, test.wantOutput) {
			t.Errorf("troupe %s: got output\n%s\nwant substring %q", test.args, out, test.wantOutput)
		}
		if (err != nil) != (test.err != "") || err != nil && !strings.Contains(err.Error(), test.err) {
			t.Errorf("troupe %s: got error %v, want %q", test.args, err, test.err)
		}
	}
	s := &fakeCluster{}
	runAdmin(t, s, "cluster", "maintenance", "on", "3")
	runAdmin(t, s, "cluster", "maintenance", "off", "3")
	if got := strings.Join(s.requests, ", "); got != "3 true, 3 false" {
		t.Errorf("got requests %s", got)
	}
}

func TestRecoverRequiresConfirmation(t *testing.T) {
	for _, test := range []struct {
		args, typed string
		done        bool
		wantOutput  string
	}{
		{"cluster recover --lost 2,3", "", false, "t-0 1 77 1 of 3 123 2"},
		{"cluster recover --lost 2,3 --yes", "", false, "- Groups lose their offsets."},
		{"cluster recover --lost 2,3", "yes\n", false, "aborted"},
		{"cluster recover --lost 2,3", "I accept data loss\n", true, "t-9"},
		{"cluster recover --lost 2,3 --accept-data-loss", "", true, "recovery complete"},
		{"cluster recover --lost=", "yes\n", false, "with all nodes up: 1 Raft groups"},
		{"cluster recover --lost 2", "I accept data loss\n", false, "nothing to recover"},
		{"cluster recover --lost two", "", false, "expected comma-separated node IDs"},
		{"cluster recover", "", false, "required flag"},
	} {
		s := &fakeCluster{}
		out, err := runAdminWithInput(t, s, test.typed, strings.Fields(test.args)...)
		if err != nil {
			out += " " + err.Error()
		}
		if got := strings.Join(s.requests, ", "); (got == "[2 3]theplan") != test.done || !test.done && got != "" {
			t.Errorf("troupe %s, typed %q: got requests %q", test.args, test.typed, got)
		}
		if !strings.Contains(out, test.wantOutput) {
			t.Errorf("troupe %s with input %q: got output\n%s\nwant substring %q",
				test.args, test.typed, out, test.wantOutput)
		}
	}
}

// The CLI sends the configured admin token.
func TestAdminCommandsSendToken(t *testing.T) {
	t.Setenv("TROUPE_ADMIN_TOKEN", "open sesame")
	s := &fakeCluster{}
	if _, err := runAdmin(t, s, "cluster", "maintenance", "on", "3"); err != nil || len(s.requests) != 1 {
		t.Errorf("with the token: %v, got requests %v", err, s.requests)
	}
	if _, err := runAdmin(t, s, "cluster", "maintenance", "on", "3", "--token", "guessed"); err == nil ||
		!strings.Contains(err.Error(), "admin.token") || len(s.requests) != 1 {
		t.Errorf("with an invalid token: %v, got requests %v", err, s.requests)
	}
}

func TestAdminUnreachableNode(t *testing.T) {
	c := rootCommand()
	c.SetArgs([]string{"cluster", "status", "--address", "127.0.0.1:1"})
	if err := c.Execute(); err == nil || !strings.Contains(err.Error(), "set --address") {
		t.Errorf("got %v, want an error that mentions --address", err)
	}
}

func TestClusterPinsListsOnlyPinnedPartitions(t *testing.T) {
	out, err := runAdmin(t, &fakeCluster{}, "cluster", "pins")
	if want := "TOPIC PARTITION REPLICAS t 1 [7]"; err != nil || strings.Join(strings.Fields(out), " ") != want {
		t.Errorf("got %q, %v, want %q", out, err, want)
	}
}
