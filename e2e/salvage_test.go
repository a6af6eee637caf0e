package e2e

import (
	"context"
	"errors"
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

// A salvaged node rejoins its cluster with its unreplicated partition. Its peers rebuild the metadata and
// the replicated partition, including the corrupt record.
func TestSalvageNeverOverridesHealthyReplica(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	c := startCluster(t, 3)
	skipUnlessTroupe(t, c)
	c.CreateTopicAt("single", []int32{3})
	c.CreateTopicAt("triple", []int32{3, 1, 2})
	c.CreateTopicAt("corrupt-command", []int32{1})
	ctx, producer, n := polltest.Context(t), c.Client(noCompression), c.Node(3)
	for i := range 6 {
		topic := []string{"single", "triple"}[i%2]
		r := &kgo.Record{Topic: topic, Key: []byte("k"), Value: fmt.Appendf(nil, "%s record %-200d", topic, i/2)}
		if err := producer.ProduceSync(ctx, r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	waitForOffsets(t, n, "triple", "[0 1 2]")
	n.Stop()
	n.FlipAt("single record 1")
	n.FlipAt("triple record 1")
	n.FlipAt("corrupt-") // Salvage would correct a single bit in the metadata.
	n.FlipAt("-command")
	bin, err := cluster.Binary()
	if err := errors.Join(err, os.Rename(n.Data(), n.Data()+".corrupt")); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		flags, output   string
		succeeds, wrote bool
	}{
		{"--dry-run", "  __meta\n  triple-0\n\nLost:\n  single-0: offsets 1 to 1\n\n", true, false},
		{"--accept-data-loss", "rerun with --accept-stale-state", false, false},
		{"--accept-stale-state --yes", "no confirmation", false, false},
		{"--accept-stale-state --accept-data-loss", "Wrote and verified", true, true},
		{"--accept-stale-state --accept-data-loss", "is not empty", false, true},
	} {
		args := append([]string{"salvage", "--dir", n.Data() + ".corrupt", "--to", n.Data()}, strings.Fields(step.flags)...)
		out, err := exec.CommandContext(ctx, bin, args...).CombinedOutput()
		_, statErr := os.Stat(filepath.Join(n.Data(), "store"))
		if _, err := os.Stat(n.Data()); step.flags == "--dry-run" && err == nil {
			t.Fatal("the dry run created the new directory")
		}
		if !strings.Contains(string(out), step.output) || step.succeeds != (err == nil) || step.wrote != (statErr == nil) {
			t.Fatalf("%+v: got %v, %v:\n%s", step, err, statErr, out)
		}
	}
	n.Restart()
	waitForOffsets(t, n, "single", "[0 2]")
	for _, member := range c.Nodes {
		waitForOffsets(t, member, "triple", "[0 1 2]")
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
			return fmt.Errorf("node %d: got %v, %v", n.ID, offsets, err)
		}
		return nil
	})
}
