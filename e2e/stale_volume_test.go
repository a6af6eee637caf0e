package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// divergedSide is one side of a cluster after a late detection.
type divergedSide struct {
	ids    []int32
	values []string // acknowledged records of the topic t
}

// A rolled-back node and a node that missed two records acknowledge another one. The third node
// then returns with the only copy of the two. The operator follows the status to keep either side,
// and reads the records of the other side from a directory that was set aside.
func TestStaleVolumeLetsOperatorKeepEitherSide(t *testing.T) {
	longtest.Require(t)
	t.Parallel()

	original := divergedSide{ids: []int32{1}, values: []string{"first", "original 1", "original 2"}}
	restored := divergedSide{ids: []int32{2, 3}, values: []string{"first", "restored"}}
	for name, sides := range map[string][2]divergedSide{
		"original": {original, restored},
		"restored": {restored, original},
	} {
		t.Run(name, func(t *testing.T) {
			kept, discarded := sides[0], sides[1]
			c := startDivergedCluster(t)
			survivor := c.Node(kept.ids[0])

			commands := awaitStepsToKeep(t, c, kept, discarded)
			for _, id := range discarded.ids {
				n := c.Node(id)
				n.Stop()
				if err := os.Rename(n.Data(), n.Data()+".aside"); err != nil {
					t.Fatal(err)
				}
			}
			for _, command := range commands {
				runUntilAccepted(t, survivor, command)
			}
			for _, id := range discarded.ids {
				c.Node(id).Start()
			}

			polltest.Eventually(t, "the cluster is healthy", func(ctx context.Context) error {
				if status, err := survivor.Health(ctx); !status.Healthy {
					return fmt.Errorf("got problems %+v (error: %v)", status.Problems, err)
				}
				return nil
			})
			c.WaitInSync("t")
			for _, n := range c.Nodes {
				waitForValues(t, n, kept.values)
			}
			c.Verify()

			// The salvaged copy must not reach the cluster.
			for _, n := range c.Nodes {
				n.Kill()
			}
			reader := c.Node(discarded.ids[0])
			reader.Wipe()
			out, err := reader.Troupe("salvage", "--dir", reader.Data()+".aside", "--to", reader.Data())
			if err != nil || !strings.Contains(out, "No records are lost") {
				t.Fatalf("salvage: got error %v and output:\n%s", err, out)
			}

			reader.Start()
			runUntilAccepted(t, reader, fmt.Sprintf("cluster recover --lost %d,3", survivor.ID))
			waitForValues(t, reader, discarded.values)
		})
	}
}

// startDivergedCluster returns a cluster in which node 1 has returned after node 2 was rolled back.
func startDivergedCluster(t *testing.T) *cluster.Cluster {
	c := startCluster(t, 3, cluster.NoVerify()) // The final check would restart the salvaged copy.
	skipUnlessTroupe(t, c)
	witness, stale, lagging := c.Node(1), c.Node(2), c.Node(3)
	c.CreateTopic("t", 1, 3)
	ctx := polltest.Context(t)
	produce := func(value string) {
		t.Helper()
		if err := c.Client().ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte(value)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}

	produce("first")
	waitForOffsets(t, lagging, "t", "[0]")
	lagging.Stop()

	// The witness persists the run that follows the backup before it accepts a message from it.
	stale.Stop()
	restore := stale.Backup()
	stale.Restart()
	produce("original 1")
	produce("original 2")
	witness.Kill()
	stale.Kill()

	restore()
	stale.Start()
	lagging.Start()
	c.WaitReady()
	produce("restored")

	witness.Start()
	return c
}

// awaitStepsToKeep waits until every node prints the same steps that keep a side, and returns their
// commands.
func awaitStepsToKeep(t *testing.T, c *cluster.Cluster, kept, discarded divergedSide) (commands []string) {
	t.Helper()
	steps := regexp.MustCompile(fmt.Sprintf(`To keep nodes %s .*?: stop nodes %s, move their data directories aside, `+
		`run (.*?), and start them with empty ones`,
		regexp.QuoteMeta(fmt.Sprint(kept.ids)), regexp.QuoteMeta(fmt.Sprint(discarded.ids))))

	var printed []string
	for _, n := range c.Nodes {
		polltest.Eventually(t, "the status has the steps", func(ctx context.Context) error {
			out, err := n.RunAdminCommand(ctx, "cluster", "status")
			match := steps.FindStringSubmatch(strings.Join(strings.Fields(out), " "))
			if err == nil || match == nil {
				return fmt.Errorf("node %d: got error %v and output:\n%s", n.ID, err, out)
			}
			printed = append(printed, match[1])
			return nil
		})
	}
	if len(slices.Compact(printed)) != 1 {
		t.Fatalf("the nodes print different commands: %q", printed)
	}

	for command := range strings.SplitSeq(printed[0], " and ") {
		commands = append(commands, strings.TrimPrefix(strings.Trim(command, "`"), "troupe "))
	}
	return commands
}

// runUntilAccepted repeats a command, which fails until the node has noticed that its peers are
// down.
func runUntilAccepted(t *testing.T, n *cluster.Node, command string) {
	t.Helper()
	polltest.Eventually(t, command+" succeeds", func(ctx context.Context) error {
		_, err := n.RunAdminCommand(ctx, append(strings.Fields(command), "--accept-data-loss")...)
		return err
	})
}

func waitForValues(t *testing.T, n *cluster.Node, want []string) {
	t.Helper()
	polltest.Eventually(t, "the node has the records", func(ctx context.Context) error {
		resp, err := n.Fetch(ctx, "t", 0, 0)
		fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{}, &resp, kgo.DefaultDecompressor(), nil)
		var values []string
		fetched.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })

		if !slices.Equal(values, want) {
			return fmt.Errorf("node %d: got %q (fetch error: %v), want %q", n.ID, values, err, want)
		}
		return nil
	})
}
