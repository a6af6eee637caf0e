package e2e

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/e2e/internal/longtest"
)

// A rolling upgrade to a build that has more to say of a node than the present one, and back: every
// node is let in at once, whichever build leads the metadata; no node writes to it again and again;
// nothing is lost.
func TestARollingUpgradeToABuildThatSaysMoreOfANode(t *testing.T) {
	longtest.Require(t)
	tomorrow, err := cluster.NextBinary()
	if err != nil {
		t.Fatal(err)
	}
	today, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3, cluster.NoVerify())
	onlyTroupe(t, c)
	c.CreateTopic("kept", 3, 3)
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 3})
	for _, binary := range []string{tomorrow, today} {
		for _, n := range c.Nodes {
			n.Stop()
			n.UseBinary(binary)
			n.Restart()
			waitHealthy(t, n)
			writesLittle(t, c)
		}
	}
	p.StopClean(60 * time.Second)
	load.Check(t, c, rec, "kept")
	again := regexp.MustCompile("node registration is incomplete|does not show this node as it is")
	for _, n := range c.Nodes {
		if n.LogMatches(again) {
			t.Errorf("node %d: what it says of itself was lost on the way through an older build", n.ID)
		}
	}
	c.Verify()
}

// A cluster of the build that landed last is upgraded node by node under load, and back: the data
// directories of each are read by the other, they work together at every step, nothing is lost.
func TestABuildBeforeRollsForwardAndBack(t *testing.T) {
	longtest.Require(t)
	before, err := cluster.PreviousBinary()
	if err != nil {
		t.Fatal(err)
	}
	today, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3, cluster.NoVerify(), cluster.FirstBinary(before))
	onlyTroupe(t, c)
	c.CreateTopic("kept", 6, 3)
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 6})
	for _, binary := range []string{today, before, today} {
		for _, n := range c.Nodes {
			n.Stop()
			n.UseBinary(binary)
			n.Restart()
			waitHealthy(t, n)
		}
	}
	p.StopClean(60 * time.Second)
	load.Check(t, c, rec, "kept")
	c.Verify()
}

// Builds that know less of what is stored than the one after them.
const (
	beforeLevel3    = "0ac16ac29b7dd7e1d27c2cdc60a550d88a1ea3a5" // of the metadata
	beforeCommitLog = "e972b389eadf1a584856f2b793bcb999fcae1a61"
)

// buildAt builds the binary of a commit from the Git history.
func buildAt(t *testing.T, commit string) string {
	t.Helper()
	binary, err := cluster.BinaryAt(commit)
	if err != nil {
		t.Fatal(err)
	}
	return binary
}

// refuses starts a build on a node's data that it cannot read, and expects it to say so.
func refuses(t *testing.T, n *cluster.Node, before string) {
	t.Helper()
	today, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	n.UseBinary(before)
	n.Start()
	if code, out := n.WaitExit(30 * time.Second); code == 0 || !strings.Contains(out, "written by a newer build") {
		t.Errorf("the build before ended with %d and said %s", code, out)
	}
	n.UseBinary(today)
	n.Restart()
	waitHealthy(t, n)
}

// A node that was killed has its newest records in a log that builds before it do not know. They do
// not take the store for one that lost them: they say who can read it, and change nothing.
func TestABuildBeforeLeavesAKilledNodeAlone(t *testing.T) {
	longtest.Require(t)
	before := buildAt(t, beforeCommitLog)
	c := cluster.Start(t, 1)
	onlyTroupe(t, c)
	c.CreateTopic("kept", 1, 1)
	n := c.Node(1)
	produce(t, n.Client(), &kgo.Record{Topic: "kept", Value: []byte("small")})
	n.Kill()
	refuses(t, n, before)
	if end := c.EndOffset("kept", 0); end != 1 {
		t.Errorf("the log ends at %d, want 1", end)
	}
}

// What stands in the metadata since level 3 keeps the build before out, whatever is left of it: the
// cluster does not go back to a level that would let that build in, and one that is started all the
// same says so, breaks nothing, and makes room for the right one.
func TestABuildBeforeDoesNotReadWhatItCannot(t *testing.T) {
	longtest.Require(t)
	before := buildAt(t, beforeLevel3)
	c := cluster.Start(t, 1)
	onlyTroupe(t, c)
	n := c.Node(1)
	admin := kadm.NewClient(n.Client())
	user := kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("billing")}}
	for _, remove := range []bool{false, true} {
		entry := kadm.AlterClientQuotaEntry{Entity: user, Ops: []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20, Remove: remove}}}
		if resp, err := admin.AlterClientQuotas(within(t, 10*time.Second), []kadm.AlterClientQuotaEntry{entry}); err != nil || resp[0].Err != nil {
			t.Fatal(resp, err)
		}
	}
	back := kmsg.NewPtrUpdateFeaturesRequest()
	back.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "troupe.version", MaxVersionLevel: 2, UpgradeType: 2, AllowDowngrade: true}}
	resp, err := back.RequestWith(within(t, 10*time.Second), n.Client())
	if err != nil || resp.ErrorCode == 0 {
		t.Fatalf("the level went back: %+v, %v", resp, err)
	}
	n.Stop()
	refuses(t, n, before)
}

// writesLittle holds that a cluster at rest writes next to nothing into its metadata within some
// seconds.
func writesLittle(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	index := func() float64 {
		m, err := c.Node(1).Metrics(within(t, 10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		return m.Value("troupe_metadata_index")
	}
	before := index()
	cluster.Consistently(t, 3*time.Second, "the metadata is not filled", func(context.Context) error {
		if now := index(); now > before+20 {
			return fmt.Errorf("from entry %.0f to %.0f", before, now)
		}
		return nil
	})
}
