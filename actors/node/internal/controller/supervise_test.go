package controller

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/nodehealth"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ampleSpace is a SpaceMonitor for nodes that are never low on space.
type ampleSpace struct{ SpaceMonitor }

func (ampleSpace) IsLow(metadata.NodeID) bool { return false }

func TestAcceptsMovesRequiresHealthyNode(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	n := supervisorNode{nodeCtx, NewPlacer(nodeCtx, PlacerOptions{Space: ampleSpace{}})}
	for status, want := range map[nodehealth.Status]bool{
		{State: nodehealth.Healthy}:                   true,
		{State: nodehealth.Healthy, Overloaded: true}: true,
		{State: nodehealth.Healthy, Stopping: true}:   false,
		{State: nodehealth.Impaired}:                  false,
		{State: nodehealth.Stale}:                     false,
	} {
		status.UpFor = time.Hour
		nodeCtx.SetHealth(&nodehealth.View{Self: 1, Nodes: map[metadata.NodeID]nodehealth.Status{1: status, 2: status}})
		if self, peer := n.AcceptsMoves(1), n.AcceptsMoves(2); self != want || peer != want {
			t.Errorf("%+v: got %v for this node and %v for a peer, want %v", status, self, peer, want)
		}
	}
}

func TestRecentlyConnectedNodeAcceptsOnlyRestores(t *testing.T) {
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}})
	n := supervisorNode{nodeCtx, NewPlacer(nodeCtx, PlacerOptions{Space: ampleSpace{}})}

	nodeCtx.SetHealth(nodehealth.HealthyView(1, 2))

	if !n.AcceptsRestores(2) {
		t.Error("AcceptsRestores: got false, want true")
	}
	if n.AcceptsMoves(2) {
		t.Error("AcceptsMoves: got true, want false")
	}
}
