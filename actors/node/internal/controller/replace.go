package controller

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Replacement describes the effects of declaring a node's disk lost.
type Replacement struct {
	// Consequences has a warning per affected partition or setting. It is empty if nothing is at risk.
	Consequences []string
	Incarnation  uint64 // the disk that was evaluated
	// the node is being decommissioned; replacement does not cancel that
	Draining bool
}

// ReplaceRequest declares a node's disk lost.
type ReplaceRequest struct {
	Node metadata.NodeID
	// Incarnation is the disk that the operator reviewed, or 0 for the registered disk.
	Incarnation uint64
	// AcceptDataLoss permits a replacement that has consequences.
	AcceptDataLoss bool
}

// PlanReplacement returns the effects of declaring a node's disk lost, without applying them. It
// fails if the node is running with that disk. Like the replacement, it requires a metadata quorum.
func (ctl *Controller) PlanReplacement(ctx context.Context, id metadata.NodeID) (Replacement, error) {
	if err := ctl.checkNotIncompatible([]metadata.NodeID{id}); err != nil {
		return Replacement{}, err
	}

	// An empty plan needs no confirmation. A lagging image could omit a partition that depends on
	// the disk, such as a new topic or one whose other disk has just been declared lost.
	if err := ctl.Metadata.Sync(); err != nil {
		return Replacement{}, fmt.Errorf("plan the replacement of node %d: %w", id, err)
	}

	image := ctl.nodeCtx.Image()
	node := image.Nodes[id]
	if node == nil {
		return Replacement{}, protocol.Errorf(kerr.BrokerIDNotRegistered, "node %d does not exist in the cluster", id)
	}

	r := Replacement{Consequences: []string{}, Incarnation: node.Incarnation, Draining: node.State == metadata.Draining}
	if image.IsRetired(id, node.Incarnation) {
		return r, nil // A repeated request changes nothing.
	}

	// No flag overrides this check, because an operator who means this node can stop it.
	if ctl.Membership.IsDiskInUse(ctx, node) {
		return Replacement{}, invalidRequestf("cannot declare the disk of node %d lost: the node is running with "+
			"that disk; check the node ID in troupe cluster status, or stop the node first", id)
	}

	// A node without a report counts as down, because its replicas may await a repair.
	reports := ctl.reportsOfOthers(ctx, id)
	hasReported := func(n metadata.NodeID) bool {
		_, ok := reports[n]
		return ok
	}

	r.Consequences = append(r.Consequences, clusterhealth.DiskLossImpact(image, id, hasReported)...)
	r.Consequences = append(r.Consequences, clusterhealth.LastCopyImpact(image, reports, id)...)
	r.Consequences = append(r.Consequences, clusterhealth.SettingsLossImpact(image, id)...)
	return r, nil
}

// Replace declares a node's disk lost. It repeats the checks of PlanReplacement, because the cluster
// may have changed since the operator reviewed the plan, and a script may not have requested one.
func (ctl *Controller) Replace(ctx context.Context, req ReplaceRequest) error {
	plan, err := ctl.PlanReplacement(ctx, req.Node)
	if err != nil {
		return err
	}

	if req.Incarnation != 0 && req.Incarnation != plan.Incarnation {
		return invalidRequestf("node %d has registered with another data directory: check its status before "+
			"declaring it lost", req.Node)
	}
	if len(plan.Consequences) > 0 && !req.AcceptDataLoss {
		return invalidRequestf("declaring the disk of node %d lost requires --accept-data-loss "+
			"(consequences: %d): %s", req.Node, len(plan.Consequences), plan.Consequences[0])
	}

	replace := &metadata.ReplaceNode{Node: req.Node, Incarnation: plan.Incarnation}
	return ctl.Metadata.Commit(ctx, metadata.Command{ReplaceNode: replace})
}
