//go:build linux && root

package chaos

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// An isolated leader must not acknowledge writes while the majority continues. Without any quorum,
// no node may acknowledge. The cluster must then recover unaided. Probes target every node, and the
// history check reports a Minority violation for an invalid acknowledgement.
func TestNoAcksWithoutQuorum(t *testing.T) {
	hosts.Require(t)
	r := startTest(t, Config{})
	r.episodes++
	r.rec = history.NewRecorder()
	l := r.startWorkload("directed")
	r.waitForProgress(l)

	leader := int(r.Cluster.Leader(l.topics[2], 0).ID)
	r.withFault(Fault{Kind: "split", Nodes: []int{leader}}, func() {
		r.waitForNewLeader(l.topics[2], leader)
		l.idempotent.Wait(200, polltest.HangTimeout)
		l.plain.Wait(20, polltest.HangTimeout)
	})
	r.waitForProgress(l)

	r.withFault(Fault{Kind: "split-all", Nodes: []int{1, 2, 3}}, func() {
		time.Sleep(4 * time.Second) //nolint:forbidigo // longer than leaders take to step down
	})
	r.waitForProgress(l)
	if cuts := len(r.rec.History().QuorumLosses); cuts < 1+3+1 {
		t.Errorf("got %d quorum loss intervals, want %d per-node intervals and one for the cluster", cuts, 4)
	}
	r.stopAndVerify(l)
}

// The harness starts a node only once after a crash, so the full-disk fault must leave space for
// a startup.
func TestNodeRestartsDuringFullDiskFault(t *testing.T) {
	hosts.Require(t)
	r := startTest(t, Config{})
	r.applyFault(&Fault{Kind: "full-disk", Nodes: []int{1}}, phaseBegin)
	r.node(1).Kill()
	r.node(1).Start()
	r.Cluster.WaitReady()
	r.applyFault(&Fault{Kind: "full-disk", Nodes: []int{1}}, phaseEnd)
}

// waitForNewLeader waits until a node other than old reports itself as leader of partition 0.
func (r *Run) waitForNewLeader(topic string, old int) {
	r.t.Helper()
	polltest.Eventually(r.t,
		fmt.Sprintf("wait for leadership of %s/0 to move from node %d", topic, old), func(ctx context.Context) error {
			for _, n := range r.Cluster.Nodes {
				if int(n.ID) == old {
					continue
				}
				got, err := n.Topic(ctx, topic)
				if err != nil {
					return err
				}
				if got.Partitions[0].Leader == n.ID {
					return nil
				}
			}
			return errors.New("no other node reports itself as leader")
		})
}

// quarantineLogPattern matches the log message for an unreadable store.
var quarantineLogPattern = regexp.MustCompile("quarantined corrupt store")

// This is the negative control for TestPowerLoss: with fsync disabled, data loss must be
// observable.
func TestPowerLossWithoutSyncLosesData(t *testing.T) {
	hosts.Require(t)
	const topic, records = "lied", 200
	r := startTest(t, Config{disableSync: true})
	r.Cluster.CreateTopic(topic, 1, replicas)
	producer := r.Cluster.Client(kgo.DefaultProduceTopic(topic))
	for i := range records {
		if err := producer.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(i))).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	f := Fault{Kind: "power", Nodes: []int{1, 2, 3}}
	r.applyFault(&f, phaseBegin)
	r.applyFault(&f, phaseEnd)
	for _, n := range r.Cluster.Nodes {
		n.ExpectCrash() // a node may exit when it detects the data loss
	}
	polltest.Eventually(t, "wait for evidence of data loss", func(ctx context.Context) error {
		// Nodes that are waiting to rejoin do not respond.
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		quarantined := func(n *cluster.Node) bool { return n.LogMatches(quarantineLogPattern) }
		if len(r.Cluster.Running()) < len(r.Cluster.Nodes) || slices.ContainsFunc(r.Cluster.Nodes, quarantined) {
			return nil
		}
		if _, err := r.Cluster.Node(1).Topic(ctx, topic); errors.Is(err, kerr.UnknownTopicOrPartition) &&
			r.Cluster.Node(1).Ready(ctx) == nil {
			return nil // the metadata was also lost
		}
		topics, err := r.Cluster.Admin().ListEndOffsets(ctx, topic)
		if err != nil {
			return err
		}
		end, ok := topics.Lookup(topic, 0)
		switch {
		case !ok || end.Err != nil:
			return errors.Join(errors.New("end offset is unavailable"), end.Err)
		case end.Offset < records:
			t.Logf("%d of %d records are left", end.Offset, records)
		case end.Offset >= records:
			t.Fatalf("expected loss among %d records acknowledged without fsync, but %d survived the power cut",
				records, end.Offset)
		}
		return nil
	})
}
