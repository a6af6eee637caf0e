//go:build linux && root && network

package chaos

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/hosts"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// transferKinds lists the operations that copy a backlog.
var transferKinds = []struct {
	name    string
	prepare func(*testing.T, transferConfig) *transfer
}{
	{"catch-up", prepareCatchUp},
	{"move", prepareMove},
	{"rebuild", prepareRebuild},
	{"mirror", prepareMirror},
}

// maxParallelRate is the fastest link whose cases need little enough CPU time to run in parallel.
const maxParallelRate = 20 * hosts.Mbit

// newTransferConfig scales the backlog to the link.
func newTransferConfig(rate hosts.Rate, roundTrip time.Duration) transferConfig {
	cfg := transferConfig{rate: rate, roundTrip: roundTrip, partitions: 24, linkTime: 8 * time.Second}

	// A short transfer on a slow link would fit in the send window, and end before any timeout.
	if rate <= maxParallelRate {
		cfg.linkTime = 30 * time.Second
	}
	return cfg
}

// runCase runs a subtest with a name such as "move/100Mbit/70ms/tls".
func runCase(t *testing.T, kind string, cfg transferConfig, variant string, f func(*testing.T)) {
	name := fmt.Sprintf("%s/%dMbit/%s/%s", kind, cfg.rate/hosts.Mbit, cfg.roundTrip, variant)
	t.Run(name, func(t *testing.T) {
		if cfg.rate <= maxParallelRate {
			t.Parallel()
		}
		f(t)
	})
}

// TestNetwork checks that every kind of transfer finishes while producers continue, and that no
// link carries more than maxByteRatio times the necessary bytes. It is a single test so that all of
// its slow cases run in parallel.
//
// The variant "plain" has 24 partitions, and runs at 5, 100 and 1,000 Mbit/s with round trips of 2
// and 70 ms. The link needs 8 s for the backlog, or 30 s at up to 20 Mbit/s. The other variants
// have a round trip of 70 ms:
//
//	partitions  100 Mbit/s  a catch-up of 1,000 partitions
//	tls         100 Mbit/s  a rebuild with mutual TLS between the nodes
//	crash       20 Mbit/s   the leader crashes halfway through a catch-up
//	reset       20 Mbit/s   halfway through any transfer, the link resets all connections for 2 s
//	silence     20 Mbit/s   halfway through any transfer, the link drops all packets for 12 s
func TestNetwork(t *testing.T) {
	hosts.Require(t)

	for _, kind := range transferKinds {
		for _, rate := range []hosts.Rate{5 * hosts.Mbit, 100 * hosts.Mbit, 1000 * hosts.Mbit} {
			for _, roundTrip := range []time.Duration{2 * time.Millisecond, 70 * time.Millisecond} {
				cfg := newTransferConfig(rate, roundTrip)
				runCase(t, kind.name, cfg, "plain", func(t *testing.T) { testTransfer(kind.prepare(t, cfg)) })
			}
		}
	}

	fast := newTransferConfig(100*hosts.Mbit, 70*time.Millisecond)
	runCase(t, "catch-up", fast, "partitions", func(t *testing.T) {
		cfg := fast
		cfg.partitions = 1000
		testTransfer(prepareCatchUp(t, cfg))
	})
	runCase(t, "rebuild", fast, "tls", func(t *testing.T) {
		cfg := fast
		cfg.serverFlags = peerTLSFlags(t)
		testTransfer(prepareRebuild(t, cfg))
	})

	slow := newTransferConfig(20*hosts.Mbit, 70*time.Millisecond)
	runCase(t, "catch-up", slow, "crash", func(t *testing.T) { testSecondCrash(prepareCatchUp(t, slow)) })
	for _, kind := range transferKinds {
		runCase(t, kind.name, slow, "reset", func(t *testing.T) {
			testOutage(kind.prepare(t, slow), hosts.Link{Reset: true}, 2*time.Second)
		})
		runCase(t, kind.name, slow, "silence", func(t *testing.T) {
			testOutage(kind.prepare(t, slow), hosts.Link{Cut: true}, 12*time.Second)
		})
	}
}

func testTransfer(x *transfer) {
	x.start()
	x.awaitCompletion()

	x.verify()
}

// testSecondCrash kills the leader during a catch-up. The remaining majority includes the lagging
// follower, so writes can resume only when the new leader has sent it the missing data.
func testSecondCrash(x *transfer) {
	x.start()
	x.awaitHalfway()

	x.cluster.Node(1).Kill()
	x.awaitCompletion()

	// Node 1 stays down, so the other two must acknowledge the pending records and have all earlier
	// ones.
	x.producers.Wait(int(x.partitions), polltest.HangTimeout)
	x.verify()
}

// testOutage replaces the receiver's links with fault for a period. A transfer that started over
// afterwards would exceed maxByteRatio.
func testOutage(x *transfer, fault hosts.Link, period time.Duration) {
	x.start()
	x.awaitHalfway()

	links := x.limitedLinks()
	for path := range links {
		if path.From == receiverSite || path.To == receiverSite {
			links[path] = fault
		}
	}
	x.lab.Network.Apply(links)
	time.Sleep(period) //nolint:forbidigo // the duration of the fault
	x.lab.Network.Apply(x.limitedLinks())
	x.outage = period

	x.awaitCompletion()
	x.verify()
}

// awaitHalfway waits until the link has carried half of the bytes of an undisturbed transfer.
func (x *transfer) awaitHalfway() {
	x.t.Helper()

	half := int64(x.rate.Goodput() * x.linkTime.Seconds() / 2)
	x.await("wait for half of the transfer", func(context.Context) error {
		if x.receivedBytes(receiverSite) < half {
			return errors.New("the transfer is in its first half")
		}
		return nil
	})
}

// prepareMove returns a transfer that moves a replica of each partition from node 2 to the
// receiver.
func prepareMove(t *testing.T, cfg transferConfig) *transfer {
	t.Helper()

	x := newClusterTransfer(t, cfg, 1, 2)
	x.writeBacklog()

	var moves kadm.AlterPartitionAssignmentsReq
	for p := range cfg.partitions {
		moves.Assign(transferTopic, p, []int32{1, receiverSite})
	}
	x.begin = func() {
		polltest.Eventually(t, "reassign the partitions", func(ctx context.Context) error {
			resp, err := x.cluster.Admin().AlterPartitionAssignments(ctx, moves)
			return errors.Join(err, resp.Error())
		})
	}

	x.checkComplete = func(ctx context.Context) error {
		if err := x.checkReceiverInSync(ctx); err != nil {
			return err
		}
		moves, err := x.cluster.Node(1).Moves(ctx)
		if err == nil && len(moves.Running) > 0 {
			err = fmt.Errorf("%d moves are running, such as %+v", len(moves.Running), moves.Running[0])
		}
		return err
	}
	return x
}

// prepareRebuild returns a transfer that replaces a node whose disk is lost.
func prepareRebuild(t *testing.T, cfg transferConfig) *transfer {
	t.Helper()

	// The lost disk need not have held the backlog.
	x := prepareCatchUp(t, cfg)
	x.cluster.Node(receiverSite).Wipe()
	runAdminCommand(t, x.cluster, "cluster", "replace", fmt.Sprint(receiverSite), "--yes")
	return x
}

// runAdminCommand repeats a command on node 1 until it succeeds, because an election can interrupt
// it.
func runAdminCommand(t *testing.T, c *cluster.Cluster, args ...string) {
	t.Helper()
	polltest.Eventually(t, "run a command", func(ctx context.Context) error {
		_, err := c.Node(1).RunAdminCommand(ctx, args...)
		return err
	})
}

// prepareMirror returns a transfer between two clusters, whose nodes all share one link. Topics
// have a single replica, because replication within a site does not use that link.
func prepareMirror(t *testing.T, cfg transferConfig) *transfer {
	t.Helper()

	const sourceSite = 1
	sites := map[int]int{1: sourceSite, 2: sourceSite, 3: sourceSite, 4: receiverSite, 5: receiverSite, 6: receiverSite}
	x := newTransfer(t, cfg, hosts.Options{Hosts: len(sites), Sites: sites}, sourceSite, receiverSite)
	x.cluster = x.startCluster(1)
	destination := x.startCluster(4)

	// The destination assigns leaders in turn. With consecutive partitions on each source node,
	// every pair of nodes has a connection, as is usual between independent clusters.
	var assignment [][]int32
	for p := range cfg.partitions {
		assignment = append(assignment, []int32{1 + 3*p/cfg.partitions})
	}
	x.cluster.CreateTopicAt(transferTopic, assignment...)
	x.writeBacklog()

	x.begin = func() {
		runAdminCommand(t, destination, "mirror", "create", mirrorName, "--replication-factor=1",
			"--source="+strings.Join(x.cluster.Seeds(), ","))
	}

	// A mirror always lags behind running producers, so it has caught up when it lacks at most a
	// second.
	maxLag := int64(cfg.loadBytesPerSecond() / recordBytes)
	x.checkComplete = func(ctx context.Context) error { return checkMirrorLag(ctx, x.cluster, destination, maxLag) }

	x.verifyCopy = func() {
		polltest.Eventually(t, "wait for the last records", func(ctx context.Context) error {
			return checkMirrorLag(ctx, x.cluster, destination, 0)
		})
		load.Check(t, destination, x.history, transferTopic)
	}
	return x
}

// checkMirrorLag returns an error if the destination lacks more than maxLag records.
func checkMirrorLag(ctx context.Context, source, destination *cluster.Cluster, maxLag int64) error {
	copied, err := countRecords(ctx, destination)
	if err != nil {
		return err
	}
	written, err := countRecords(ctx, source)
	if err != nil {
		return err
	}

	if written-copied > maxLag {
		return fmt.Errorf("the mirror has copied %d of %d records", copied, written)
	}
	return nil
}

func countRecords(ctx context.Context, c *cluster.Cluster) (records int64, err error) {
	ends, err := c.Admin().ListEndOffsets(ctx, transferTopic)
	ends.Each(func(end kadm.ListedOffset) { records += end.Offset })
	return records, errors.Join(err, ends.Error())
}
