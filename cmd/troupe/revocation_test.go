package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/apply"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func TestUserCommandsNameUncheckedNode(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	c := startAuditedCluster(t, "p", 3, t.TempDir(), "")
	client := c.client(0)
	admin := kadm.NewClient(client)
	dave := kadm.UpsertSCRAM{User: "dave", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "old"}
	if _, err := admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{dave}); err != nil {
		t.Fatal(err)
	}
	c.awaitMetadata()

	c.killLast()
	polltest.Eventually(t, "node 3 is offline", func(ctx context.Context) error {
		cluster, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
		if err == nil && len(cluster.Brokers) != 2 {
			return fmt.Errorf("got %d brokers, want 2", len(cluster.Brokers))
		}
		return err
	})

	output, code := runWithOutput(strings.Fields("user delete dave --yes --profile p")...)
	if code != exitFailure || !strings.Contains(output, "deleted") || !strings.Contains(output, "on node 3 (") {
		t.Errorf("got exit code %d and %q, want the deletion and an error that names node 3", code, output)
	}
}

func TestStartupFileOnlyWarnsOfPlainPassword(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	t.Setenv("TROUPE_APPLY_ALLOW", "access-loss")
	t.Setenv("GUEST_PASSWORD", "new")
	c := startAuditedCluster(t, "p", 1, t.TempDir(), "")
	guest := kadm.UpsertSCRAM{User: "guest", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "old"}
	if _, err := kadm.NewClient(c.client(0)).AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{guest}); err != nil {
		t.Fatal(err)
	}

	var startup apply.Startup
	startup.AddFlags(&cobra.Command{})
	startup.Path = writeInput(t, filepath.Join(t.TempDir(), "f.yaml"),
		"users: [{name: guest, passwordEnv: GUEST_PASSWORD}]")
	file, err := startup.Load()
	if err != nil {
		t.Fatal(err)
	}

	tool := cli.NewTool("test", c.running[0].Addresses().Kafka[0].Advertised,
		[]string{"security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "user=root", "pass=secret"})
	output, err := file.Apply(t.Context(), tool, "")
	if err != nil || !strings.Contains(output, `warning: user "guest" can still log in`) {
		t.Errorf("got error %v and %q, want only a warning", err, output)
	}
}
