package main

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/actors/web/httpauth"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/kubernetes"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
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

// serveRoutes serves each body as JSON at its path, and returns the server's URL.
func serveRoutes(t *testing.T, bodies map[string]any) string {
	t.Helper()
	m := http.NewServeMux()
	for path, body := range bodies {
		m.HandleFunc("GET "+path, func(w http.ResponseWriter, _ *http.Request) {
			_ = json.NewEncoder(w).Encode(body) // The client reports a truncated response.
		})
	}

	s := httptest.NewServer(m)
	t.Cleanup(s.Close)
	return s.URL
}

// versionRoutes returns the routes of a cluster whose nodes, from ID 0, have one protocol each.
func versionRoutes(level int16, protocols ...int) map[string]any {
	v := adminapi.Versions{Features: map[string]int16{metadata.ClusterVersion: level}}
	for id, p := range protocols {
		v.Nodes = append(v.Nodes, adminapi.NodeVersion{
			ID: int32(id), Version: "v0", MinPeerProtocol: p, MaxPeerProtocol: p,
		})
	}
	return map[string]any{"/version": v}
}

// withBuild sets the build of each node in the result of versionRoutes.
func withBuild(routes map[string]any, build string) map[string]any {
	nodes := routes["/version"].(adminapi.Versions).Nodes
	for i := range nodes {
		nodes[i].Version = build
	}
	return routes
}

// runCheckUpgrade returns the output of the check for node 0, followed by its error.
func runCheckUpgrade(t *testing.T, routes map[string]any, args ...string) (output string, code int) {
	t.Helper()
	return runWithOutput(append([]string{
		"server", "--check-upgrade", "--node.id=0", "--data.dir=" + usedDataDir(t),
		"--listeners=PLAINTEXT://localhost:9092", "--address=" + serveRoutes(t, routes),
	}, args...)...)
}

// usedDataDir returns a data directory that appears to have a store.
func usedDataDir(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestCheckUpgradeAndHookRejectIncompatibleCluster(t *testing.T) {
	own := transport.LocalVersion("").MaxProtocol
	const down = 0
	for name, test := range map[string]struct {
		routes   map[string]any
		replicas int    // of the Helm release; the default is 3
		want     string // in the error; empty if the upgrade is possible
		// hookAllows is set if the hook leaves the problem to its can-restart check, or restarts
		// the only broker.
		hookAllows bool
	}{
		"same protocol": {routes: versionRoutes(1, own, own)},
		"single node":   {routes: versionRoutes(1, 3), replicas: 1},
		"one old peer":  {routes: versionRoutes(1, own, 3), want: "node 1 uses peer protocol 3 (build v0)"},
		"newer level":   {routes: versionRoutes(99, own, own), want: "a build that supports 99"},
		"peer is down":  {routes: versionRoutes(1, own, down), want: "version of node 1", hookAllows: true},
		"old build":     {want: "too old for a rolling upgrade"},
		"old release":   {routes: withBuild(versionRoutes(2, own, own), "devel-291a3e5d6+build.1"), want: "too old"},
		"previous":      {routes: withBuild(versionRoutes(2, own, own), "devel-9292eba56+build.1")},
		"two old nodes": {replicas: 2, want: "stop all nodes together"},
		"one old node":  {replicas: 1, want: "stop all nodes together", hookAllows: true},
	} {
		t.Run(name, func(t *testing.T) {
			output, code := runCheckUpgrade(t, test.routes)
			isPossible := test.want == ""
			if (code == 0) != isPossible || strings.Contains(output, "node 0 can join") != isPossible ||
				!strings.Contains(output, test.want) {
				t.Errorf("got exit code %d and %q, want the error %q", code, output, test.want)
			}

			replicas, ready := cmp.Or(test.replicas, 3), map[int]kubernetes.Revision{}
			for id := range replicas {
				ready[id] = kubernetes.Revision{Checksum: "old"}
			}
			hook := upgradeCheck{
				clusterURL: serveRoutes(t, test.routes),
				rollout:    kubernetes.Rollout{From: replicas, To: replicas, Ready: ready},
			}
			err := hook.checkVersions(t.Context())
			isAllowed := isPossible || test.hookAllows
			if (err == nil) != isAllowed || err != nil && !strings.Contains(err.Error(), test.want) {
				t.Errorf("the hook returned %v, want the error %q", err, test.want)
			}
		})
	}
}

// A rollback must be able to replace the broker that a failed rollout has left incompatible.
func TestUpgradeHookIgnoresUnreadyBrokers(t *testing.T) {
	own := transport.LocalVersion("").MaxProtocol
	hook := upgradeCheck{
		clusterURL: serveRoutes(t, versionRoutes(1, own, own, own+9)),
		rollout:    kubernetes.Rollout{From: 3, To: 3, Ready: map[int]kubernetes.Revision{0: {}, 1: {}}},
	}
	if err := hook.checkVersions(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestCheckUpgradeReportsConfigurationAndCluster(t *testing.T) {
	output, code := runCheckUpgrade(t, versionRoutes(1, 3, 3), "--set=audit.allowed.operations=x")
	hasBoth := strings.Contains(output, "audit.allowed.operations") && strings.Contains(output, "peer protocol 3")
	if code == 0 || !hasBoth {
		t.Errorf("got exit code %d and %q, want both errors", code, output)
	}

	output, code = runCheckUpgrade(t, versionRoutes(1, 4, 4), "--set=audit.allowed.operations=x")
	if code != exitConfig || strings.Contains(output, "can join") {
		t.Errorf("got exit code %d and %q, want a rejected configuration", code, output)
	}

	output, code = runCheckUpgrade(t, nil, "--set=audit.allowed.operations=x")
	hasBoth = strings.Contains(output, "audit.allowed.operations") && strings.Contains(output, "too old")
	if code == 0 || !hasBoth {
		t.Errorf("beside an old build: got exit code %d and %q, want both errors", code, output)
	}
}

// Only the running node knows whether its unmarked directory counts as secured.
func TestCheckUpgradeRejectsOpenListenerOnDirectoryWithUsers(t *testing.T) {
	b, err := broker.Start(t.Context(), broker.Config{
		NodeID: 1, DataDir: t.TempDir(), Logger: slog.New(slog.DiscardHandler),
		Listeners: []broker.Listener{{Name: "PLAINTEXT", Listen: "127.0.0.1:0"}},
		Control:   broker.Endpoint{Listen: "127.0.0.1:0"}, Bulk: broker.Endpoint{Listen: "127.0.0.1:0"},
		Disk: broker.Disk{
			MinFreeBytes: broker.Disabled, MinFreePercent: broker.Disabled, BallastBytes: broker.Disabled,
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = b.Stop(context.Background()) }) // Other tests cover the shutdown.
	polltest.Until(t, "the node is ready", func() bool { return b.CheckReady() == nil })

	address := b.Addresses().Kafka[0].Listen
	_, port, _ := net.SplitHostPort(address)
	dir := usedDataDir(t)

	check := func(args ...string) (string, int) {
		return runCheckUpgrade(t, versionRoutes(1, 4), append(args, "--data.dir="+dir, "--listeners=PLAINTEXT://:"+port,
			"--control.listen=localhost:1", "--bulk.listen=localhost:2", "--http.listen=localhost:3")...)
	}
	if output, code := check(); code != 0 {
		t.Errorf("without users: got exit code %d and %q, want success", code, output)
	}

	user := kadm.UpsertSCRAM{User: "a", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
	admin, err := kadm.NewOptClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()
	if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user}); err != nil {
		t.Fatal(err)
	}
	if output, code := check(); code != exitConfig || !strings.Contains(output, dir+" contains users or ACLs") {
		t.Errorf("got exit code %d and %q, want a rejection", code, output)
	}
	if output, code := check("--security.insecure=true"); code != 0 {
		t.Errorf("with the opt-out: got exit code %d and %q, want success", code, output)
	}
}

func TestCheckUpgradeRejectsCRLInCollectorCA(t *testing.T) {
	file := filepath.Join(t.TempDir(), "ca.pem")
	const crl = "-----BEGIN X509 CRL-----\nAA==\n-----END X509 CRL-----\n"
	if err := os.WriteFile(file, []byte(crl), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("OTEL_EXPORTER_OTLP_CERTIFICATE", file)

	output, code := runCheckUpgrade(t, versionRoutes(1, 4), "--otlp.endpoint=https://localhost:1")
	if code != exitConfig || !strings.Contains(output, "certificate revocation list") {
		t.Errorf("got exit code %d and %q, want a rejection", code, output)
	}
}

func TestCheckUpgradeRejectsWrongDataDir(t *testing.T) {
	routes := versionRoutes(1, 4)
	output, code := runCheckUpgrade(t, routes, "--data.dir="+filepath.Join(t.TempDir(), "missing"))
	if code != exitConfig || !strings.Contains(output, "contains no store") {
		t.Errorf("got exit code %d and %q, want a rejection of the missing directory", code, output)
	}

	own := strings.TrimPrefix(serveRoutes(t, routes), "http://")
	for owner, want := range map[string]string{own: "can join", "127.0.0.1:1": "belongs to the node with HTTP port 1,"} {
		dir := usedDataDir(t)
		if _, err := httpauth.WriteLocalToken(dir, net.TCPAddrFromAddrPort(netip.MustParseAddrPort(owner))); err != nil {
			t.Fatal(err)
		}

		output, _ := runCheckUpgrade(t, routes, "--data.dir="+dir, "--http.listen="+own, "--address=")
		if !strings.Contains(output, want) {
			t.Errorf("with the token of %s: got %q, want %q", owner, output, want)
		}
	}
}

func TestCheckUpgradeNamesCAVariable(t *testing.T) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()

	if output, _ := runCheckUpgrade(t, nil, "--address="+s.URL); !strings.Contains(output, "set TROUPE_ADMIN_CA") {
		t.Errorf("got %q, want the remedy TROUPE_ADMIN_CA", output)
	}
}
