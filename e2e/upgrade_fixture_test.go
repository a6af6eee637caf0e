package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

var recordFixture = flag.String("record-fixture", "", "record the upgrade fixture of this version")

const (
	fixtureDir = "testdata/upgrade"
	// fixtureBulkBytes is the size of a record that is stored in an extent file.
	fixtureBulkBytes = 100_000
)

// TestUpgradeFixtures checks that this build reads the data directory and bucket of each release.
func TestUpgradeFixtures(t *testing.T) {
	t.Parallel()

	if *recordFixture != "" {
		writeFixture(t, filepath.Join(fixtureDir, *recordFixture+".tar.gz"))
	}

	archives, err := os.ReadDir(fixtureDir)
	if err != nil {
		t.Fatal(err)
	}
	for _, archive := range archives {
		t.Run(archive.Name(), func(t *testing.T) {
			dir := t.TempDir()
			runTar(t, "-xzf", filepath.Join(fixtureDir, archive.Name()), "-C", dir)

			upgraded := startFixtureNode(t, dir, "data")
			upgraded.checkContents()
			metadata, err := upgraded.admin.BrokerMetadata(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			upgraded.Kill()

			// A new node restores the same contents from the release's backup.
			restored := startFixtureNode(t, dir, "new")
			restored.run("backup restore --all --cluster=" + metadata.Cluster)
			restored.checkContents()
		})
	}
}

func runTar(t *testing.T, args ...string) {
	if out, err := exec.CommandContext(t.Context(), "tar", args...).CombinedOutput(); err != nil {
		t.Fatalf("tar: %v: %s", err, out)
	}
}

type fixtureNode struct {
	*cluster.Node
	t     *testing.T
	admin *kadm.Client
}

// startFixtureNode starts a cluster of one node in which nothing expires.
func startFixtureNode(t *testing.T, dir, data string) fixtureNode {
	c := newCluster(t, 1, cluster.NoVerify(), cluster.Set("object.store.url", "file://"+dir+"/bucket"),
		cluster.Set("log.retention.ms", "-1"), cluster.Set("offsets.retention.minutes", "2147483647"),
		cluster.Set("remote.log.manager.task.interval.ms", "100"), cluster.Set("log.retention.check.interval.ms", "100"),
		cluster.Set("transaction.state.log.num.partitions", "1"), cluster.Set("super.users", "User:ANONYMOUS"),
		cluster.Set("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))

	n := c.Node(1)
	n.Args("--data.dir="+filepath.Join(dir, data), fmt.Sprint("--schema.registry.listen=127.0.0.1:", n.Ports.TLS))
	n.Start()
	n.WaitReady()
	return fixtureNode{Node: n, t: t, admin: c.Admin()}
}

func (n fixtureNode) run(command string) string {
	n.t.Helper()

	args := append(strings.Fields(command), "--brokers", n.Addr())
	if args[0] != "backup" { // These commands have no such flag.
		args = append(args, "--timeout", polltest.HangTimeout.String())
	}

	out, err := n.Troupe(args...)
	if err != nil {
		n.t.Fatalf("troupe %.100s: %v: %s", command, err, out)
	}
	return out
}

// checkContents checks the data that writeFixture stored, and that the node accepts a new record.
func (n fixtureNode) checkContents() {
	n.t.Helper()
	n.run("produce plain new")

	for command, want := range map[string]string{
		"consume plain --exit":                         "^first\nlast\nnew\n$",
		"consume bulk --exit":                          "^" + strings.Repeat("x", fixtureBulkBytes) + "\n$",
		"consume tiered --exit":                        "^remote\n$",
		"consume typed --exit":                         "^7\n$",
		"consume transactions --exit --read-committed": "^true\n$",
		"group describe readers":                       `plain\s+0\s+1\s`,
		"acl list":                                     "User:alice",
	} {
		if got := n.run(command); !regexp.MustCompile(want).MatchString(got) {
			n.t.Errorf("troupe %s: got %.500q, want %.100q", command, got, want)
		}
	}
}

// writeFixture stores one example of each kind of persistent state, and archives the result.
func writeFixture(t *testing.T, archive string) {
	dir := t.TempDir()
	schema := filepath.Join(dir, "long.avsc")
	if err := errors.Join(os.WriteFile(schema, []byte(`"long"`), 0o600), os.Mkdir(dir+"/bucket", 0o700)); err != nil {
		t.Fatal(err)
	}

	n := startFixtureNode(t, dir, "data")
	for _, command := range []string{
		"topic create plain bulk typed transactions --partitions 1",
		"topic create tiered --partitions 1 -c remote.storage.enable=true -c local.retention.ms=1 -c segment.ms=1",
		"produce plain first",
		"produce tiered remote",
		"consume plain --num 1 --group readers",
		"registry schema create typed-value --schema " + schema,
		"produce typed --schema typed-value 7",
		"acl create --allow alice --operation read --topic plain",
	} {
		n.run(command)
	}

	produce(t, n.Client(kgo.ProducerBatchCompression(kgo.NoCompression())),
		&kgo.Record{Topic: "bulk", Value: []byte(strings.Repeat("x", fixtureBulkBytes))})

	// Each transaction's record states whether it was committed.
	client := n.Client(kgo.TransactionalID("writer"))
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := client.BeginTransaction(); err != nil {
			t.Fatalf("begin transaction: %v", err)
		}
		produce(t, client, &kgo.Record{Topic: "transactions", Value: fmt.Append(nil, commit)})
		if err := client.EndTransaction(t.Context(), commit); err != nil {
			t.Fatalf("end transaction: %v", err)
		}
	}

	polltest.Eventually(t, "the tiered record leaves the disk", func(ctx context.Context) error {
		if offsets, err := n.admin.ListLocalLogStartOffsets(ctx, "tiered"); offsets["tiered"][0].Offset != 1 {
			return fmt.Errorf("got local start offsets %v (error: %v), want 1", offsets, err)
		}
		return nil
	})

	n.run("produce plain last")
	n.run("backup create")
	n.Stop()
	runTar(t, "-czf", archive, "-C", dir, "--sparse", "--exclude", "admin.token", "data", "bucket")
}
