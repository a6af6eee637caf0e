package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func writeApplyFile(t *testing.T, dir, text string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(dir, "apply.yaml"), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// awaitStatus waits until the output of `troupe cluster status` contains a problem kind and a
// cause.
func awaitStatus(t *testing.T, port int, kind, cause string) {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}

	polltest.Eventually(t, "status reports "+kind, func(ctx context.Context) error {
		status := exec.CommandContext(ctx, bin, "cluster", "status", "-o", "json", "-b", fmt.Sprint("127.0.0.1:", port))
		output, _ := status.CombinedOutput() // The command fails if the cluster is unhealthy.
		if !strings.Contains(string(output), kind) || !strings.Contains(string(output), cause) {
			return fmt.Errorf("got status %s", output)
		}
		return nil
	})
}

func TestApplyAtServerStartupExitsOrReportsRejection(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	dir, port := t.TempDir(), cluster.FreeRange(t, 4)
	address := fmt.Sprintf("127.0.0.1:%d", port)
	// As with a container's port mapping, the node cannot reach its advertised address.
	args := []string{
		"server", "--apply=apply.yaml", "--listeners=PLAINTEXT://" + address,
		"--advertised.listeners=PLAINTEXT://127.0.0.1:1",
	}

	// An invalid file is a configuration error.
	writeApplyFile(t, dir, "topic: []")
	startProcess(t, dir, args...).waitExit(78)

	writeApplyFile(t, dir, "topics: [{name: orders, configs: {retention.ms: long}}]")
	startProcess(t, dir, args...).waitExit(78)

	// A new cluster exits, also after a restart.
	writeApplyFile(t, dir, "topics: [{name: orders, replicas: 3}]")
	for range 2 {
		rejected := startProcess(t, dir, args...)
		rejected.waitExit(1)
		output := rejected.output()
		if !strings.Contains(output, "INVALID_REPLICATION_FACTOR") {
			t.Errorf("want INVALID_REPLICATION_FACTOR in the output:\n%s", output)
		}
		if strings.Contains(output, "ready for clients") {
			t.Errorf("the node announced readiness although it rejected the file:\n%s", output)
		}
	}

	writeApplyFile(t, dir, "topics: [{name: first}]")
	first := startProcess(t, dir, args...)
	first.waitOutput("ready for clients")
	first.cmd.Process.Kill()
	first.waitExit(-1)

	// An existing cluster keeps running, but rejects clients while a declared ACL is missing.
	const acl = "acls: [{deny: [eve], topics: [orders], operations: [read]}]"
	writeApplyFile(t, dir, "topics: [{name: orders, replicas: 3}]\n"+acl)
	server := startProcess(t, dir, args...)
	awaitStatus(t, port, "rejecting-clients", "cannot apply apply.yaml")
	awaitStatus(t, port, "rejecting-clients", "run troupe apply -f FILE")
	startProcess(t, dir, "cluster", "ready", "-b", address).waitExit(1)
	if strings.Contains(server.output(), "ready for clients") {
		t.Error("the node announced readiness before it applied the file")
	}
	client := newClient(t, port, kgo.RequestRetries(0))
	if err := client.Ping(t.Context()); err == nil {
		t.Error("the node served a client before it applied the file")
	}

	// A closed connection resembles a TLS mismatch, but explain has the cause from the status.
	explain := startProcess(t, dir, "explain", "node", "1", "-b", address)
	explain.waitExit(1)
	got := explain.output()
	if !strings.Contains(got, "cannot apply apply.yaml") {
		t.Errorf("want the rejected file in the explanation:\n%s", got)
	}
	if strings.Contains(got, "check the port and security.protocol") {
		t.Errorf("want no advice about the protocol in the explanation:\n%s", got)
	}

	// Without the ACL, the node serves clients and reports the rejection.
	writeApplyFile(t, dir, "topics: [{name: orders, replicas: 3}]")
	awaitStatus(t, port, "startup-file-rejected", "INVALID_REPLICATION_FACTOR")
	waitReady(t, port)
	polltest.Eventually(t, "node serves clients", client.Ping)
	awaitStatus(t, port, "unreachable_addresses", "dial tcp 127.0.0.1:1")

	// The request must not create the declared topic, or the corrected file would only update it.
	autoCreate := &kmsg.MetadataRequest{
		AllowAutoTopicCreation: true, Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}},
	}
	response, err := autoCreate.RequestWith(t.Context(), client.SeedBrokers()[0])
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "error code of the declared topic", response.Topics[0].ErrorCode, kerr.UnknownTopicOrPartition.Code)

	writeApplyFile(t, dir, "topics: [{name: orders}]")
	server.waitOutput("create  topic  orders  applied")
	server.cmd.Process.Kill()
	server.waitExit(-1)
}

func TestApplyAtFirstJoinOnlyReportsDifferences(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 1)
	c.CreateTopic("existing", 1, 1)
	dir := t.TempDir()
	file := filepath.Join(dir, "apply.yaml")
	writeApplyFile(t, dir, "topics: [{name: orders, replicas: 1}]")
	joiner := c.Add()
	joiner.Join(c.Node(1))
	joiner.Args("--apply=" + file)

	// The node becomes ready when it stops waiting for the file. A restart must not end its doubt.
	joiner.Restart()
	joiner.Stop()
	joiner.Restart()

	joiner.WaitForLog(t, "this node is new to cluster")
	topics, err := c.Admin().ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	checkEqual(t, "the new node created its topic", topics.Has("orders"), false)

	// After the operator has confirmed the cluster, the node applies later files itself.
	if output, err := joiner.Troupe("apply", "-f", file, "-b", c.Node(1).Addr()); err != nil {
		t.Fatalf("apply the file: %v: %s", err, output)
	}
	joiner.WaitForLog(t, "applied startup file")
	joiner.Stop()
	writeApplyFile(t, dir, "topics: [{name: later, replicas: 1}]")
	joiner.Restart()
	joiner.WaitForLog(t, "create  topic  later  applied")
}

func TestApplyWaitsForDevCluster(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	dir, port := t.TempDir(), cluster.FreeRange(t, 6)
	// This file is valid only after the cluster has applied its own file.
	client := t.TempDir()
	writeApplyFile(t, client, "{topics: [{name: orders, partitions: 2}], users: [{name: bob}]}")
	waiting := startProcess(t, client, "apply", "-f", "apply.yaml", "--wait=5m", "-b", fmt.Sprint("127.0.0.1:", port))
	waiting.waitOutput("retrying after error")

	writeApplyFile(t, dir, "{topics: [{name: orders, partitions: 2}], users: [{name: bob, passwordEnv: PATH}]}")
	dev := startProcess(t, dir, "dev", "--nodes=1", fmt.Sprint("--base-port=", port), "--apply=apply.yaml")
	dev.waitOutput("ready in")

	if before, _, _ := strings.Cut(dev.output(), "ready in"); !strings.Contains(before, "orders  applied") {
		t.Errorf("the cluster announced readiness before it applied the file:\n%s", dev.output())
	}

	waiting.waitExit(0)
	dev.cmd.Process.Signal(os.Interrupt)
	dev.waitExit(0)
}

func TestApplyAtServerRestartPreservesLaterChanges(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	dir, port := t.TempDir(), cluster.FreeRange(t, 4)
	withServer := func(file string, wantUsers int, then func(*kadm.Client)) {
		t.Helper()
		writeApplyFile(t, dir, file)
		server := startProcess(t, dir, "server", "--apply=apply.yaml",
			fmt.Sprint("--listeners=PLAINTEXT://127.0.0.1:", port))
		server.waitOutput("ready for clients")

		admin := kadm.NewClient(newClient(t, port))
		users, err := admin.DescribeUserSCRAMs(t.Context())
		if err != nil {
			t.Fatalf("%s: describe the users: %v", file, err)
		}
		if len(users) != wantUsers {
			t.Fatalf("%s: got users %v, want %d", file, users, wantUsers)
		}

		then(admin)
		server.cmd.Process.Kill()
		server.waitExit(-1)
	}
	run := func(args ...string) {
		t.Helper()
		startProcess(t, dir, append(args, "-b", fmt.Sprint("127.0.0.1:", port))...).waitExit(0)
	}

	// Apply the file, then change the cluster by other means.
	const file = "{topics: [{name: orders, partitions: 1}], users: [{name: bob, passwordEnv: PATH}]}"
	withServer(file, 1, func(admin *kadm.Client) {
		run("user", "delete", "bob", "--yes")

		updated, err := admin.UpdatePartitions(t.Context(), 2, "orders")
		if err != nil {
			t.Fatalf("request more partitions: %v", err)
		}
		if err := updated.Error(); err != nil {
			t.Fatalf("add a partition: %v", err)
		}

		// This request replaces all cluster-wide settings.
		altered, err := admin.AlterBrokerConfigsState(t.Context(), nil)
		if err != nil {
			t.Fatalf("request to replace the settings: %v", err)
		}
		if err := altered[0].Err; err != nil {
			t.Fatalf("replace the settings: %v", err)
		}
	})

	// A changed file creates its new user.
	withServer(strings.Replace(file, "bob", "eve", 1), 1, func(*kadm.Client) {})

	// The first file does not restore bob. Neither does a file that the CLI applied restore carol.
	const edited = "users: [{name: carol, passwordEnv: PATH}]"
	withServer(file, 1, func(*kadm.Client) {
		writeApplyFile(t, dir, edited)
		run("apply", "-f", "apply.yaml")
		run("user", "delete", "carol", "--yes")
	})
	withServer(edited, 1, func(*kadm.Client) {})
}

func TestApplyRejectsPasswordsOfDevUsers(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	dir, port := t.TempDir(), cluster.FreeRange(t, 6)
	writeApplyFile(t, dir, "users: [{name: alice, passwordEnv: PATH}]")

	dev := startProcess(t, dir, "dev", "--nodes=1", fmt.Sprint("--base-port=", port), "--sasl", "--apply=apply.yaml")
	dev.waitExit(1)

	if got, want := dev.output(), `generates the password of "alice"`; !strings.Contains(got, want) {
		t.Errorf("want %q in the output:\n%s", want, got)
	}
}
