//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const upgradeAdvice = `This test runs the previous release (.ci/previous-release) and this build in one cluster.
If you have changed a message or a stored format, only add fields to it. Use a new entry kind,
snapshot section or apply rule only after troupe.version is raised. See "Add a feature level" in
docs/internals/making-changes.md.`

// misreadPattern matches a node's reports of data that it could not use. The cluster would repair
// the damage, so that the other checks pass.
var misreadPattern = regexp.MustCompile(
	`.*(replica quarantined|quarantined corrupt store|node registration is incomplete).*`)

// A cluster of the previous release is upgraded and rolled back under load, one node at a time.
func TestRollingUpgradeAndRollback(t *testing.T) {
	longtest.Require(t)
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(upgradeAdvice)
		}
	})

	r := startTest(t, Config{
		MixedBuilds: true,
		Settings:    featureSettings(t),
		args:        peerTLSFlags(t),
		local:       true,
		lightLoad:   true,
	})
	r.rec = history.NewRecorder()
	u := &upgrade{Run: r, features: r.startFeatureWorkload()}
	defer u.checkNothingMisread() // also explains a step that has failed

	u.roll(r.builds.current)
	u.roll(r.builds.previous)
	u.features.stopAndVerify()
}

// upgrade replaces the builds of a three-node cluster.
type upgrade struct {
	*Run
	features *featureWorkload
	moves    int
}

// roll moves all nodes to one build. On the way, each build leads the metadata and some partitions
// while the other follows.
func (u *upgrade) roll(to build) {
	u.replaceAfterKill(u.node(1), to)
	u.replaceGracefully(u.node(2), to)

	// Only node 3 still runs the other build. If it leads the metadata, a restart ends that.
	if last := u.node(3); u.Cluster.Controller() == last {
		u.replaceGracefully(last, u.builds.of(last))
	}
	u.moveReplica(3, 1)

	u.replaceGracefully(u.node(3), to)
}

func (u *upgrade) replaceGracefully(n *cluster.Node, to build) {
	u.t.Logf("stopping node %d, and starting it with %s", n.ID, to.name)

	n.UseBinary(to.binary)
	if to == u.builds.current {
		polltest.Eventually(u.t, "check the upgrade", func(context.Context) error { return n.CheckUpgrade() })
	}

	u.waitUntilSafeToStop(int(n.ID))
	n.Stop()
	n.Restart()
	u.waitUntilServing()
}

// replaceAfterKill makes a build replay the other build's WAL, and install that build's snapshots.
// All other nodes must still run the other build.
func (u *upgrade) replaceAfterKill(n *cluster.Node, to build) {
	u.t.Logf("killing node %d, and starting it with %s", n.ID, to.name)

	n.Kill()
	missed := u.features.trimMissedEntries()
	u.t.Logf("  node %d needs snapshots of %v", n.ID, missed)
	n.UseBinary(to.binary)
	n.Restart()

	polltest.Eventually(u.t, fmt.Sprintf("node %d installs snapshots", n.ID), func(ctx context.Context) error {
		metrics, err := n.Metrics(ctx)
		if err != nil {
			return err
		}
		for _, p := range missed {
			received := append(partitionLabels(p), "direction", "received")
			if metrics.Value("troupe_raft_snapshot_transfers_total", received...) == 0 {
				return fmt.Errorf("%s has received no snapshot", p)
			}
		}
		return nil
	})
	u.waitUntilServing()
}

// moveReplica moves the only replica of a new topic between two nodes while it receives writes.
func (u *upgrade) moveReplica(from, to int) {
	u.t.Logf("moving a replica from node %d to node %d", from, to)

	u.moves++
	topic := fmt.Sprint("moved.", u.moves)
	u.Cluster.CreateTopicAt(topic, []int32{int32(from)})
	rec := history.NewRecorder()
	producer := load.Start(u.t, u.Cluster, rec, load.Config{Topic: topic, Partitions: 1, Interval: featureInterval})
	producer.Wait(5, polltest.HangTimeout)

	u.reassign(topic, opsplan.Operation{Kind: "reassign", Replicas: []int{to}})
	u.Cluster.WaitTopic(topic, "the move", func(t kmsg.MetadataResponseTopic) error {
		if got := t.Partitions[0].Replicas; !slices.Equal(got, []int32{int32(to)}) {
			return fmt.Errorf("got replicas %v, want [%d]", got, to)
		}
		return nil
	})

	producer.Wait(5, polltest.HangTimeout)
	producer.StopClean(polltest.HangTimeout)
	load.Check(u.t, u.Cluster, rec, topic)

	// No node could be stopped safely while it has a topic's only replica.
	polltest.Eventually(u.t, "delete "+topic, func(ctx context.Context) error {
		_, err := u.Cluster.Admin().DeleteTopic(ctx, topic)
		if errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil // An interrupted attempt has taken effect.
		}
		return err
	})
}

// waitUntilServing waits until the cluster is healthy, every node leads partitions and all clients
// make progress.
func (u *upgrade) waitUntilServing() {
	u.waitUntilStable("a restart")
	u.waitForHealth("every node leads partitions", func(h adminapi.ClusterStatus) error {
		for _, n := range h.Nodes {
			if n.Leaders == 0 {
				return fmt.Errorf("node %d leads no partition", n.ID)
			}
		}
		return nil
	})
	u.features.waitForProgress()
}

func (u *upgrade) checkNothingMisread() {
	for _, n := range u.Cluster.Nodes {
		if match := n.LastLogMatch(misreadPattern); match != nil {
			u.t.Errorf("node %d could not use the data of the other build: %s", n.ID, match[0])
		}
	}
}
