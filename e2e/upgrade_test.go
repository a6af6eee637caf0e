package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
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
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// The cluster is upgraded to a build with additional node registration data, then rolled back.
// Nodes must rejoin under either metadata leader version, without repeated registration or data
// loss.
func TestRollingUpgradeWithNewRegistrationField(t *testing.T) {
	longtest.Require(t)
	next, err := cluster.NextBinary()
	if err != nil {
		t.Fatal(err)
	}
	current, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3, cluster.NoVerify())
	skipUnlessTroupe(t, c)
	c.CreateTopic("kept", 3, 3)
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 3})
	for _, binary := range []string{next, current} {
		for _, n := range c.Nodes {
			n.Stop()
			n.UseBinary(binary)
			n.Restart()
			waitHealthy(t, n)
			checkMetadataStable(t, c)
		}
	}
	p.StopClean(60 * time.Second)
	load.Check(t, c, rec, "kept")
	reregistration := regexp.MustCompile("node registration is incomplete|does not show this node as it is")
	for _, n := range c.Nodes {
		if n.LogMatches(reregistration) {
			t.Errorf("node %d: an older build dropped registration fields", n.ID)
		}
	}
	c.Verify()
}

// A cluster running the previous build is upgraded and rolled back under load. Both builds must
// interoperate and read each other's data without loss. Raising the feature level then converts the
// stores and locks the previous build out.
func TestRollingUpgradeAndRollback(t *testing.T) {
	longtest.Require(t)
	before, err := cluster.PreviousBinary()
	if err != nil {
		t.Fatal(err)
	}
	current, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	c := cluster.Start(t, 3, cluster.NoVerify(), cluster.FirstBinary(before))
	skipUnlessTroupe(t, c)
	c.CreateTopic("kept", 6, 3)
	rec := history.NewRecorder()
	p := load.Start(t, c, rec, load.Config{Topic: "kept", Partitions: 6})
	for _, binary := range []string{current, before, current} {
		for _, n := range c.Nodes {
			n.Stop()
			n.UseBinary(binary)
			n.Restart()
			waitHealthy(t, n)
		}
	}
	upgrade := kmsg.NewPtrUpdateFeaturesRequest()
	upgrade.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "troupe.version", MaxVersionLevel: 8, UpgradeType: 1},
	}
	n := c.Node(1)
	if resp, err := upgrade.RequestWith(timeoutContext(t, 30*time.Second), n.Client()); err != nil ||
		resp.ErrorCode != 0 {
		t.Fatalf("raise the feature level: %+v, %v", resp, err)
	}
	polltest.Eventually(t, time.Minute, "the store uses extent files", func(context.Context) error {
		_, err := os.Stat(filepath.Join(n.Data(), "store", "extents"))
		return err
	})
	n.Kill()
	checkOldBuildRejectsData(t, n, before)
	p.StopClean(60 * time.Second)
	load.Check(t, c, rec, "kept")
	c.Verify()
}

// Commits that precede a storage format change.
const (
	beforeLevel3 = "0ac16ac29b7dd7e1d27c2cdc60a550d88a1ea3a5" // metadata feature level 3
	beforeWAL    = "e972b389eadf1a584856f2b793bcb999fcae1a61"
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

// checkOldBuildRejectsData checks that the binary before exits with a format error on n's data,
// then restarts n with the current binary.
func checkOldBuildRejectsData(t *testing.T, n *cluster.Node, before string) {
	t.Helper()
	current, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	n.UseBinary(before)
	n.Start()
	if code, out := n.WaitExit(30 * time.Second); code == 0 || !strings.Contains(out, "written by a newer build") {
		t.Errorf("old build: got exit code %d, want a format error: %s", code, out)
	}
	n.UseBinary(current)
	n.Restart()
	waitHealthy(t, n)
}

// After a crash, the newest records exist only in the WAL. A build without WAL support must report
// that a newer build is required and leave the store unchanged.
func TestOldBuildRejectsUnflushedWAL(t *testing.T) {
	longtest.Require(t)
	before := buildAt(t, beforeWAL)
	c := cluster.Start(t, 1)
	skipUnlessTroupe(t, c)
	c.CreateTopic("kept", 1, 1)
	n := c.Node(1)
	produce(t, n.Client(), &kgo.Record{Topic: "kept", Value: []byte("small")})
	n.Kill()
	checkOldBuildRejectsData(t, n, before)
	if end := c.EndOffset("kept", 0); end != 1 {
		t.Errorf("got log end offset %d, want 1", end)
	}
}

// After level 3 metadata has been written, the feature level cannot be lowered, even if that data
// is deleted. An older build exits with an error and leaves the store usable.
func TestOldBuildRejectsNewerFeatureLevel(t *testing.T) {
	longtest.Require(t)
	before := buildAt(t, beforeLevel3)
	c := cluster.Start(t, 1)
	skipUnlessTroupe(t, c)
	n := c.Node(1)
	admin := kadm.NewClient(n.Client())
	user := kadm.ClientQuotaEntity{{Type: "user", Name: kadm.StringPtr("billing")}}
	for _, remove := range []bool{false, true} {
		entry := kadm.AlterClientQuotaEntry{
			Entity: user,
			Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: 1 << 20, Remove: remove}},
		}
		if resp, err := admin.AlterClientQuotas(timeoutContext(t, 10*time.Second),
			[]kadm.AlterClientQuotaEntry{entry}); err != nil || resp[0].Err != nil {
			t.Fatal(resp, err)
		}
	}
	downgrade := kmsg.NewPtrUpdateFeaturesRequest()
	downgrade.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
		{Feature: "troupe.version", MaxVersionLevel: 2, UpgradeType: 2, AllowDowngrade: true},
	}
	resp, err := downgrade.RequestWith(timeoutContext(t, 10*time.Second), n.Client())
	if err != nil || resp.ErrorCode == 0 {
		t.Fatalf("feature level downgrade: got %+v, %v, want rejection", resp, err)
	}
	n.Stop()
	checkOldBuildRejectsData(t, n, before)
}

// checkMetadataStable checks that at most 20 metadata entries are written in three seconds.
func checkMetadataStable(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	index := func() float64 {
		m, err := c.Node(1).Metrics(timeoutContext(t, 10*time.Second))
		if err != nil {
			t.Fatal(err)
		}
		return m.Value("troupe_metadata_index")
	}
	before := index()
	polltest.Consistently(t, 3*time.Second, "metadata log is stable", func(context.Context) error {
		if now := index(); now > before+20 {
			return fmt.Errorf("metadata index grew from %.0f to %.0f", before, now)
		}
		return nil
	})
}
