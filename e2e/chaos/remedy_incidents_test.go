//go:build linux && root

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// incident is one mistake or fault.
type incident struct {
	kind        *incidentKind
	node, other int  // different nodes; only some kinds use other
	variant     bool // selects one of two forms, which the kind's prepare function describes
}

func (x incident) String() string {
	return fmt.Sprintf("%s(node %d, other %d, variant %t)", x.kind, x.node, x.other, x.variant)
}

// incidentKind is a type of incident.
type incidentKind struct {
	name string
	// prepare runs in a healthy cluster, and returns the function that injects the incident.
	prepare func(*drill, incident) (inject func())

	isRoutine bool // the cluster must stay healthy, so no other incident may overlap
	// keepsMember means that the node continues to run as a member. Only such a node can be the
	// survivor of a lost majority.
	keepsMember bool
}

func (k *incidentKind) String() string { return k.name }

var lostMajority = &incidentKind{name: "lost-majority", prepare: (*drill).prepareLostMajority}

// incidentKinds is in the order of injection: kinds that need the other nodes come first.
var incidentKinds = []*incidentKind{
	{name: "move", prepare: (*drill).prepareMove, isRoutine: true},
	{name: "unreadable-file", prepare: (*drill).prepareUnreadableFile, keepsMember: true},
	{name: "clone", prepare: (*drill).prepareClone, keepsMember: true},
	{name: "startup-file", prepare: (*drill).prepareStartupFile, keepsMember: true},
	{name: "duplicate-address", prepare: (*drill).prepareDuplicateAddress, keepsMember: true},
	{name: "full-disk", prepare: (*drill).prepareFullDisk, keepsMember: true},
	{name: "standalone-disk", prepare: func(d *drill, x incident) func() { return d.prepareForeignDisk(x, 1) }},
	{name: "foreign-disk", prepare: func(d *drill, x incident) func() { return d.prepareForeignDisk(x, drillNodes) }},
	{name: "kill", prepare: func(d *drill, x incident) func() { return d.node(x.node).Kill }},
	{name: "lost-disk", prepare: (*drill).prepareLostDisk},
	lostMajority,
}

func canOverlap(a, b *incidentKind) bool {
	if a == lostMajority || b == lostMajority {
		return a.keepsMember || b.keepsMember
	}
	return a != b && !a.isRoutine && !b.isRoutine
}

// machineState holds the faults of a node that no remedy has repaired yet.
type machineState struct {
	unreadableFile   string
	rejectedFile     string
	duplicateAddress bool
	diskFull         bool
	originalDir      string // the node's own data, while it has the data of another cluster
	diskLost         bool   // until the operator has reported the loss to the cluster
}

// A bulk record is stored in an extent file, and takes three seconds to copy.
const (
	bulkBytes          = 900_000
	copyBytesPerSecond = bulkBytes / 3
)

// prepareMove moves a partition for longer than a follower may lag without being reported.
func (d *drill) prepareMove(x incident) func() {
	partition := history.Partition{Topic: movingTopic}
	for range 4 {
		d.client.produceBulk(partition)
	}
	target := int32(x.node)
	if d.placement[partition][0] == target {
		target = int32(x.other)
	}

	return func() {
		d.must("start the move", d.movePartition(polltest.Context(d.t), movingTopic, 0, target))
		polltest.Eventually(d.t, "the move finishes", func(ctx context.Context) error {
			// A busy machine can cause unrelated problems.
			status := d.readStatus(d.pickObserver())
			blamesMove := slices.ContainsFunc(status.findings, func(f printedFinding) bool {
				return strings.Contains(f.evidence, movingTopic)
			})
			if !status.healthy && (blamesMove || polltest.ChecksLatency()) {
				d.t.Fatalf("the cluster is not healthy during a move:\n%s", status.text)
			}

			topic, err := d.node(x.node).Topic(ctx, movingTopic)
			if err == nil && !slices.Equal(topic.Partitions[0].Replicas, []int32{target}) {
				err = fmt.Errorf("the replicas are on %v", topic.Partitions[0].Replicas)
			}
			return err
		})
	}
}

// prepareUnreadableFile revokes the access to an extent file, like a restore with the wrong owner.
func (d *drill) prepareUnreadableFile(x incident) func() {
	n := d.node(x.node)
	value := d.client.produceBulk(history.Partition{Topic: unreplicatedTopic, Index: n.ID - 1})
	d.must("enforce file permissions", d.lab.Host(x.node).EnforcePermissions())
	d.awaitService() // A node reads the end of each log when it starts, so append other records.

	return func() {
		n.Stop()
		files, err := filepath.Glob(filepath.Join(n.Data(), "store", "extents", "*.ext"))
		d.must("list the extent files", err)
		i := slices.IndexFunc(files, func(file string) bool {
			content, err := os.ReadFile(file)
			d.must("read an extent file", err)
			return bytes.Contains(content, []byte(value[:100]))
		})
		if i < 0 {
			d.t.Fatalf("none of the extent files %v contains the bulk record", files)
		}

		d.must("revoke the access to an extent file", os.Chmod(files[i], 0))
		d.machines[n.ID].unreadableFile = files[i]
		n.Start()
	}
}

// prepareClone starts a snapshot of a member on another host. The clone advertises the member's
// address or, in the variant, its own. It must exit without displacing the member.
func (d *drill) prepareClone(x incident) func() {
	member := d.node(x.node)
	cloneHost := d.lab.Add(d.t)
	clone := d.Cluster.Add()
	clone.Args(fmt.Sprint("--node.id=", member.ID))
	if x.variant {
		var peers []string
		for _, n := range d.members {
			host := d.lab.Host(int(n.ID))
			if n == member {
				host = cloneHost
			}
			peers = append(peers, fmt.Sprintf("%d@%s:%d", n.ID, host.IP(), n.Ports.Control))
		}
		clone.Args("--peers=" + strings.Join(peers, ","))
	}

	member.Pause()
	d.copyDir(member.Data(), clone.Data())
	member.Resume()
	d.awaitService()

	return func() {
		clone.Start()
		_, output := clone.WaitExit(polltest.HangTimeout)
		if !strings.Contains(output, "already running with a copy of this data directory") {
			d.t.Fatalf("the clone exited without naming the cause:\n%s", output)
		}

		if !member.Running() {
			d.t.Fatalf("the clone displaced node %d", member.ID)
		}
	}
}

// prepareStartupFile restarts a node with a file that would delete records, so the cluster rejects
// it. In the variant, the file also declares an ACL, so the node rejects clients.
func (d *drill) prepareStartupFile(x incident) func() {
	n := d.node(x.node)
	file := filepath.Join(n.Dir, "apply.yaml")
	text := fmt.Sprintf("topics: [{name: %s, configs: {retention.ms: 1000}}]\n", replicatedTopic)
	if x.variant {
		text += "acls: [{deny: [eve], topics: [audit], operations: [read]}]\n"
	}

	return func() {
		d.must("write the startup file", os.WriteFile(file, []byte(text), 0o600))
		d.machines[n.ID].rejectedFile = file
		restartWith(n, "--apply="+file)
	}
}

func (d *drill) prepareDuplicateAddress(x incident) func() {
	return func() {
		n := d.node(x.node)
		d.machines[n.ID].duplicateAddress = true
		restartWith(n, "--advertised.listeners=PLAINTEXT://"+d.node(x.other).Addr())
	}
}

// prepareFullDisk fills a disk until the node stops replicating or, in the variant, only leading.
func (d *drill) prepareFullDisk(x incident) func() {
	fault := &Fault{Kind: "full-disk", Nodes: []int{x.node}}
	if x.variant {
		fault.Strength = 0.7
	}

	return func() {
		d.machines[int32(x.node)].diskFull = true
		d.applyFault(fault, phaseBegin)
	}
}

// prepareForeignDisk restarts a node with the disk that has its ID in another cluster of the given
// size.
func (d *drill) prepareForeignDisk(x incident, size int) func() {
	n := d.node(x.node)
	foreign := cluster.New(d.t, size, cluster.NoVerify(), cluster.TolerateStalls())
	donor := foreign.Node(min(n.ID, int32(size)))
	donor.Args(fmt.Sprint("--node.id=", n.ID))
	for _, f := range foreign.Nodes {
		f.Start()
	}
	foreign.WaitReady()
	for _, f := range foreign.Nodes {
		f.Kill()
	}

	return func() {
		n.Kill()
		original := n.Data() + ".original"
		d.must("move the data directory", os.Rename(n.Data(), original))
		d.machines[n.ID].originalDir = original

		d.copyDir(donor.Data(), n.Data())
		n.Start()
		n.ExpectCrash() // A standalone node exits when it finds its peers.
	}
}

func (d *drill) prepareLostDisk(x incident) func() {
	return func() { d.loseDisks(x.variant, x.node) }
}

func (d *drill) prepareLostMajority(x incident) func() {
	return func() { d.loseDisks(x.variant, x.node, x.other) }
}

// loseDisks kills the nodes and deletes their data. With restart, they start again with empty
// disks, as under a service manager.
func (d *drill) loseDisks(restart bool, nodes ...int) {
	var losses []permittedLoss
	for partition, replicas := range d.placement {
		survivors := slices.DeleteFunc(slices.Clone(replicas), func(id int32) bool {
			return slices.Contains(nodes, int(id))
		})
		if len(survivors) <= len(replicas)/2 {
			fromOffset := d.highWatermark(partition, survivors)
			losses = append(losses, permittedLoss{partition: partition, fromOffset: fromOffset})
		}
	}

	for _, id := range nodes {
		d.node(id).Kill()
	}
	for _, l := range losses {
		l.sentBefore = time.Now()
		d.losses = append(d.losses, l)
	}

	d.hasLostDisk = true
	for _, id := range nodes {
		d.node(id).Wipe()
		d.machines[int32(id)].diskLost = true
		if restart {
			startEmpty(d.node(id))
		}
	}
}

// startEmpty starts a node without its data. It exits if it reaches a cluster that expects the data.
func startEmpty(n *cluster.Node) {
	n.Start()
	n.ExpectCrash()
}

// highWatermark returns an offset below which one of the nodes has all records of the partition.
func (d *drill) highWatermark(p history.Partition, nodes []int32) (offset int64) {
	for _, id := range nodes {
		polltest.Eventually(d.t, "read the surviving replica of "+p.String(), func(ctx context.Context) error {
			replica, err := d.Cluster.Node(id).Replica(ctx, p.Topic, p.Index)
			offset = max(offset, replica.HighWatermark)
			return err
		})
	}
	return offset
}

// restartWith restarts a node with additional flags, which override its earlier flags. It kills the
// node, because a graceful stop waits for other nodes, which may be down.
func restartWith(n *cluster.Node, args ...string) {
	n.Crash()
	n.Args(args...)
	n.Start()
}

func (d *drill) copyDir(from, to string) {
	d.t.Helper()
	if output, err := exec.Command("cp", "-a", "--sparse=always", from, to).CombinedOutput(); err != nil {
		d.t.Fatalf("copy %s: %v: %s", from, err, output)
	}
}
