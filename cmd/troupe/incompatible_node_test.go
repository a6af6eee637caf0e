package main

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// runWithOutput returns the output of a command, followed by its error.
func runWithOutput(args ...string) (output string, code int) {
	c, out := rootCommand(), &strings.Builder{}
	c.SetOut(out)
	c.SetErr(out)
	ran, err := run(c, args)
	if err != nil {
		return out.String() + err.Error(), exitCode(ran, err)
	}
	return out.String(), 0
}

func TestRecoverAndReplaceRejectNodeThatCannotDetectUpgrades(t *testing.T) {
	for marker, wantRejection := range map[string]bool{"/readyz": true, "/debug/progress": false, "/proxy": false} {
		address := serveRoutes(t, map[string]any{
			marker:           "",
			"/admin/replace": adminapi.ReplacementPlan{},
			"/admin/recover": adminapi.RecoveryPlan{RecreatedPartitions: []string{"t-0"}},
		})
		for _, args := range [][]string{{"cluster", "replace", "1"}, {"cluster", "recover", "--lost=1,2"}} {
			output, code := runWithOutput(append(args, "--dry-run", "--address="+address)...)
			if (code != 0) != wantRejection || strings.Contains(output, "peer protocol 3") != wantRejection {
				t.Errorf("%s with %s: got exit code %d and %q, want rejection=%t",
					args[1], marker, code, output, wantRejection)
			}
		}
	}
}

func TestStatusVerifiesOutageThatIncompatibleNodeReports(t *testing.T) {
	const recovery, note, mismatch = "troupe cluster recover", "may be running an incompatible", "incompatible-version"
	outage := adminapi.ClusterStatus{
		ClusterID: "c", Nodes: []adminapi.NodeHealth{{ID: 1}, {ID: 2}, {ID: 3, Up: true}},
		Findings: []adminapi.Finding{{Code: "quorum-lost", Remedies: []string{recovery}}},
	}
	old := serveRoutes(t, map[string]any{"/readyz": "", "/admin/status": outage})
	compatible := serveRoutes(t, map[string]any{"/debug/progress": nil, "/admin/status": outage})
	upgraded := func(clusterID string) string {
		return serveRoutes(t, map[string]any{"/version": "", "/admin/status": adminapi.ClusterStatus{
			ClusterID: clusterID, Problems: []adminapi.Problem{{Kind: mismatch, Node: 3}},
		}})
	}

	for name, test := range map[string]struct{ addresses, want string }{
		"only the old node": {old, note},
		"an upgraded node":  {old + "," + upgraded("c"), mismatch},
		"another cluster":   {old + "," + upgraded("other"), note},
		"a compatible node": {compatible, recovery},
	} {
		for _, format := range []string{"--json=false", "--json"} {
			output, _ := runWithOutput("cluster", "status", format, "--address="+test.addresses)
			for _, text := range []string{recovery, note, mismatch} {
				if strings.Contains(output, text) != (text == test.want) {
					t.Errorf("%s with %s: got %q, want %q and no other diagnosis", name, format, output, test.want)
				}
			}
		}
	}
}
