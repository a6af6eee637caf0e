//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/opsplan"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// stabilizeTimeout limits the time for an operation to complete on two loaded CPUs.
const stabilizeTimeout = 3 * time.Minute

// operationsPerEpisode bounds the history size for the linearizability check.
const operationsPerEpisode = 15

// Operate runs operations sequentially under load and verifies the history. The cluster must
// stabilize after each operation and end balanced. If ctx is canceled, it skips the remaining
// operations and returns false.
func (r *Run) Operate(ctx context.Context, ops []opsplan.Operation) bool {
	r.t.Helper()

	done := 0
	for list := range slices.Chunk(ops, operationsPerEpisode) {
		r.episodes++
		r.rec = history.NewRecorder()
		l := r.startWorkload(fmt.Sprint("operated.", r.episodes))
		r.waitForProgress(l)
		r.mixBuilds()

		for _, op := range list {
			if ctx.Err() != nil {
				break
			}

			done++
			r.t.Logf("operation %d of %d: %s", done, len(ops), op)
			began := time.Now()
			r.performOperation(op, l)
			r.waitUntilStable(op.String())
			r.waitForProgress(l)
			r.t.Logf("  stable after %s", time.Since(began).Round(10*time.Millisecond))
		}

		isLastEpisode := done == len(ops) || ctx.Err() != nil
		if isLastEpisode && r.maintenanceNode != 0 {
			r.toggleMaintenance(r.maintenanceNode)
			r.waitUntilStable("the final operation")
		}

		// A node in maintenance leads no partitions, so the leader counts cannot be balanced.
		if r.maintenanceNode == 0 {
			r.runClusterCommand("unpin", "--all")
			r.waitUntilBalanced()
		}

		r.stopAndVerify(l)
	}
	return ctx.Err() == nil
}

// performOperation executes one planned operation.
func (r *Run) performOperation(op opsplan.Operation, l *workload) {
	r.t.Helper()
	switch op.Kind {
	case "join":
		r.join(op.Node)
	case "decommission":
		r.decommission(op.Node)
	case "kill":
		r.node(op.Node).Kill()
		time.Sleep(op.Duration) //nolint:forbidigo // duration of the fault
		r.switchBuild(r.Cluster, r.node(op.Node))
		r.node(op.Node).Restart()
	case "restart":
		r.waitUntilSafeToStop(op.Node)
		r.node(op.Node).Stop()
		r.switchBuild(r.Cluster, r.node(op.Node))
		r.node(op.Node).Restart()
	case "partition":
		r.withFault(Fault{Kind: "split", Nodes: []int{op.Node}}, func() {
			time.Sleep(op.Duration) //nolint:forbidigo // duration of the fault
		})
	case "maintenance":
		r.toggleMaintenance(op.Node)
	case "reassign":
		r.reassign(l.topics[0], op)
	}
}

// toggleMaintenance enables or disables maintenance mode on a node.
func (r *Run) toggleMaintenance(node int) {
	r.t.Helper()

	if r.maintenanceNode == node {
		r.runClusterCommand("maintenance", "off", fmt.Sprint(node))
		r.maintenanceNode = 0
		return
	}

	r.runClusterCommand("maintenance", "on", fmt.Sprint(node))
	r.maintenanceNode = node

	description := fmt.Sprintf("wait for node %d to transfer all leaderships", node)
	r.waitForHealth(description, func(h adminapi.ClusterStatus) error {
		for _, n := range h.Nodes {
			if int(n.ID) == node && n.Leaders > 0 {
				return fmt.Errorf("node still leads %d partitions", n.Leaders)
			}
		}
		return nil
	})
}

// withFault runs do while f is active.
func (r *Run) withFault(f Fault, do func()) {
	r.t.Helper()

	r.endQuorumLosses()
	r.applyFault(&f, phaseBegin)
	r.beginQuorumLosses()

	do()

	r.endQuorumLosses()
	r.applyFault(&f, phaseEnd)
	r.beginQuorumLosses()
}

// join starts a new node that joins through an existing member.
func (r *Run) join(number int) {
	r.t.Helper()

	h := r.lab.Add(r.t)
	n := r.Cluster.Add()
	if h.Number != number || int(n.ID) != number {
		r.t.Fatalf("added host %d and node %d, want ID %d", h.Number, n.ID, number)
	}

	n.Join(r.runningNodeExcept(0))
	r.launch(n)
	n.WaitReady()
}

// decommission drains and removes a node, and waits for its process to exit.
func (r *Run) decommission(number int) {
	r.t.Helper()

	polltest.Within(r.t, stabilizeTimeout, fmt.Sprintf("decommission %d", number), func(ctx context.Context) error {
		_, err := r.runningNodeExcept(number).RunAdminCommand(ctx, "cluster", "decommission", fmt.Sprint(number),
			"--yes")
		return err
	})

	if code, out := r.node(number).WaitExit(stabilizeTimeout); code != 0 {
		r.t.Fatalf("decommissioned node %d exited with code %d, want 0:\n%s", number, code, out)
	}
}

func (r *Run) waitUntilSafeToStop(number int) {
	r.t.Helper()
	polltest.Within(r.t, stabilizeTimeout, fmt.Sprintf("node %d can be stopped", number),
		func(ctx context.Context) error {
			_, err := r.runningNodeExcept(number).RunAdminCommand(ctx, "cluster", "can-restart", fmt.Sprint(number))
			return err
		})
}

// runningNodeExcept returns a running node whose ID is not exclude.
func (r *Run) runningNodeExcept(exclude int) *cluster.Node {
	r.t.Helper()
	for _, n := range r.Cluster.Running() {
		if int(n.ID) != exclude {
			return n
		}
	}
	r.t.Fatal("no node is running")
	return nil
}

// runClusterCommand runs "troupe cluster" with args, retrying on errors such as an ongoing
// election.
func (r *Run) runClusterCommand(args ...string) {
	r.t.Helper()
	polltest.Within(r.t, stabilizeTimeout, fmt.Sprint(args), func(ctx context.Context) error {
		_, err := r.runningNodeExcept(0).RunAdminCommand(ctx, append([]string{"cluster"}, args...)...)
		return err
	})
}

func (r *Run) reassign(topic string, op opsplan.Operation) {
	r.t.Helper()

	var req kadm.AlterPartitionAssignmentsReq
	to := make([]int32, len(op.Replicas))
	for i, n := range op.Replicas {
		to[i] = int32(n)
	}
	req.Assign(topic, op.Partition, to)

	polltest.Within(r.t, stabilizeTimeout, op.String(), func(ctx context.Context) error {
		resp, err := r.Cluster.Admin().AlterPartitionAssignments(ctx, req)
		return errors.Join(err, resp.Error())
	})
}

// waitUntilStable waits until the cluster reports healthy with no reassignments.
func (r *Run) waitUntilStable(after string) {
	r.t.Helper()
	r.Cluster.WaitReady()
	r.waitForHealth("wait for stable cluster after "+after, func(h adminapi.ClusterStatus) error {
		moving := slices.ContainsFunc(h.Problems, func(p adminapi.Problem) bool {
			return p.Kind == string(clusterhealth.Moving)
		})
		if !h.Healthy || moving || h.Partitions.UnderReplicated > 0 {
			return fmt.Errorf("%d partitions moving, %d under-replicated; %+v",
				h.Partitions.Moving, h.Partitions.UnderReplicated, h.Problems)
		}
		return nil
	})
}

// waitUntilBalanced waits until per-node replica and leader counts differ by at most one.
func (r *Run) waitUntilBalanced() {
	r.t.Helper()
	r.waitForHealth("wait for balanced cluster", func(h adminapi.ClusterStatus) error {
		var replicas, leaders []int
		for _, n := range h.Nodes {
			if n.Up {
				replicas = append(replicas, n.Replicas)
				leaders = append(leaders, n.Leaders)
			}
		}

		replicaSpread := slices.Max(replicas) - slices.Min(replicas)
		leaderSpread := slices.Max(leaders) - slices.Min(leaders)
		if replicaSpread > 1 || leaderSpread > 1 {
			return fmt.Errorf("replicas by node %v, leaders %v", replicas, leaders)
		}
		return nil
	})
}

func (r *Run) waitForHealth(description string, ok func(adminapi.ClusterStatus) error) {
	r.t.Helper()
	polltest.Within(r.t, stabilizeTimeout, description, func(ctx context.Context) error {
		h, err := r.runningNodeExcept(0).Health(ctx)
		if err != nil {
			return err
		}
		return ok(h)
	})
}
