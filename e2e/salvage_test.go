package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// A salvaged node rejoins its cluster with its unreplicated partition. Its peers rebuild the
// metadata and the replicated partition, including the corrupt record.
func TestSalvageNeverOverridesHealthyReplica(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt("single", []int32{3})
	c.CreateTopicAt("triple", []int32{3, 1, 2})
	c.CreateTopicAt("corrupt-command", []int32{1})

	ctx := polltest.Context(t)
	producer := c.Client(noCompression)
	n := c.Node(3)
	for i := range 6 {
		topic := []string{"single", "triple"}[i%2]
		r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: fmt.Appendf(nil, "%s record %-200d", topic, i/2)}
		if err := producer.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	waitForOffsets(t, n, "triple", "[0 1 2]")

	// Corrupt one record of each topic, and a metadata command.
	n.Stop()
	n.FlipAt("single record 1")
	n.FlipAt("triple record 1")
	n.FlipAt("corrupt-") // Salvage would correct a single bit in the metadata.
	n.FlipAt("-command")

	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	corruptDir := n.Data() + ".corrupt"
	if err := os.Rename(n.Data(), corruptDir); err != nil {
		t.Fatal(err)
	}

	// Salvage writes only after both risks are accepted, and only into an empty directory.
	steps := []struct {
		name        string
		flags       string
		wantOutput  string
		wantSuccess bool
		wantStore   bool
	}{
		{
			name: "dry run", flags: "--dry-run",
			wantOutput: "  __meta\n  triple-0\n\nLost:\n  single-0: offsets 1 to 1\n\n", wantSuccess: true,
		},
		{name: "stale state not accepted", flags: "--accept-data-loss", wantOutput: "rerun with --accept-stale-state"},
		{name: "data loss not accepted", flags: "--accept-stale-state --yes", wantOutput: "no confirmation"},
		{
			name: "both accepted", flags: "--accept-stale-state --accept-data-loss",
			wantOutput: "Wrote and verified", wantSuccess: true, wantStore: true,
		},
		{
			name: "repeated", flags: "--accept-stale-state --accept-data-loss",
			wantOutput: "is not empty", wantStore: true,
		},
	}
	for _, step := range steps {
		args := append([]string{"salvage", "--dir", corruptDir, "--to", n.Data()}, strings.Fields(step.flags)...)
		out, err := exec.CommandContext(ctx, bin, args...).CombinedOutput()

		if !strings.Contains(string(out), step.wantOutput) {
			t.Fatalf("%s: got error %v and output:\n%s\nwant it to contain %q", step.name, err, out, step.wantOutput)
		}
		if succeeded := err == nil; succeeded != step.wantSuccess {
			t.Fatalf("%s: got error %v, want success: %t; output:\n%s", step.name, err, step.wantSuccess, out)
		}

		_, statErr := os.Stat(filepath.Join(n.Data(), "store"))
		if hasStore := statErr == nil; hasStore != step.wantStore {
			t.Fatalf("%s: the new store exists: %t, want %t; output:\n%s", step.name, hasStore, step.wantStore, out)
		}
		if _, err := os.Stat(n.Data()); step.flags == "--dry-run" && err == nil {
			t.Fatal("the dry run created the new directory")
		}
	}

	// Only the unreplicated partition loses its corrupt record.
	n.Restart()
	waitForOffsets(t, n, "single", "[0 2]")
	for _, member := range c.Nodes {
		waitForOffsets(t, member, "triple", "[0 1 2]")
	}
}

// Salvage leaves a damaged replica to its peers, but exports its intact records, also after its
// disk was declared lost.
func TestSalvageExportsDamagedReplicaOfRetiredDisk(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	const damaged = 30
	c := startStoppedWithRecords(t, cluster.NoVerify()) // The final check would start the retired disk.
	retired := c.Node(3)
	flipRepairRecord(retired, damaged)
	c.Node(1).Start()
	c.Node(2).Restart()
	runUntilAccepted(t, c.Node(1), "cluster replace 3 --yes")

	out, err := retired.Troupe("salvage", "--dir", retired.Data(), "--export", repairTopic)
	if err != nil || !strings.Contains(out, "repair-0: offsets 30 to 30") {
		t.Fatalf("got error %v and output:\n%s\nwant a report of offset 30", err, out)
	}
	for i := range repairRecords {
		if got, want := strings.Contains(out, `"value":"`+repairValue(i)), i != damaged; got != want {
			t.Errorf("record %d: got exported %t, want %t", i, got, want)
		}
	}
}

// waitForOffsets waits until a node's replica has records at exactly the given offsets.
func waitForOffsets(t *testing.T, n *cluster.Node, topic, want string) {
	t.Helper()
	polltest.Eventually(t, topic+" has the offsets "+want, func(ctx context.Context) error {
		resp, err := n.Fetch(ctx, topic, 0, 0)
		fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &resp, kgo.DefaultDecompressor(), nil)
		var offsets []int64
		fetched.EachRecord(func(r *kgo.Record) { offsets = append(offsets, r.Offset) })

		if fmt.Sprint(offsets) != want {
			return fmt.Errorf("node %d: got offsets %v (fetch error: %v), want %s", n.ID, offsets, err, want)
		}
		return nil
	})
}
