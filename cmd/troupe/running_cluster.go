package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// generation orders builds by what their HTTP API reveals, because development builds have no
// ordered version numbers.
type generation int

const (
	generationProtocol3 generation = iota // has neither /debug/progress nor /version
	generationProtocol4                   // has only /debug/progress
	generationCurrent                     // has /version
)

// probeGeneration returns the generation of a node. It needs no credentials.
func probeGeneration(ctx context.Context, e *adminEndpoint) (generation, error) {
	for _, marker := range []struct {
		path       string
		generation generation
	}{
		{"/version", generationCurrent}, {"/debug/progress", generationProtocol4}, {"/readyz", generationProtocol3},
	} {
		if found, err := e.servesPath(ctx, marker.path); found || err != nil {
			return marker.generation, err
		}
	}
	return 0, fmt.Errorf("%s is %w", e.url.Redacted(), errNotTroupe)
}

var errNotTroupe = errors.New("not the HTTP address of a Troupe node")

// unknownNode is the ID of a node that has not revealed it.
const unknownNode = -1

// runningCluster describes the cluster that this build would join.
type runningCluster struct {
	adminapi.Versions
	generation generation // of the node that responded
	// unlistedErr is the reason why Nodes contains only the responding node, as unknownNode.
	unlistedErr error
}

// fetchRunningCluster queries one node. It needs credentials only to name the nodes of a build
// without /version.
func fetchRunningCluster(ctx context.Context, e *adminEndpoint) (runningCluster, error) {
	c := runningCluster{generation: generationCurrent}
	err := e.getJSON(ctx, "/version", &c.Versions)
	if !errors.As(err, new(notFoundError)) {
		return c, err
	}

	if c.generation, err = probeGeneration(ctx, e); err != nil {
		return c, err
	}

	// These builds have one protocol and one feature level, which all connected nodes share.
	protocol := 4
	if c.generation == generationProtocol3 {
		protocol = 3
	}
	c.Features = map[string]int16{metadata.ClusterVersion: 1}

	var status adminapi.ClusterStatus
	if err := e.getJSON(ctx, "/admin/status", &status); err != nil || len(status.Nodes) == 0 {
		c.unlistedErr = cmp.Or(err, errors.New("the node has no cluster metadata"))
		status.Nodes = []adminapi.NodeHealth{{ID: unknownNode, Up: true}}
	}
	for _, n := range status.Nodes {
		v := adminapi.NodeVersion{ID: n.ID}
		if n.Up {
			v = adminapi.NodeVersion{ID: n.ID, Version: n.Version, MinPeerProtocol: protocol, MaxPeerProtocol: protocol}
		}
		c.Nodes = append(c.Nodes, v)
	}
	return c, nil
}

// checkLevels returns an error if this build does not support the cluster's feature levels.
func (c runningCluster) checkLevels() error {
	for _, name := range slices.Sorted(maps.Keys(c.Features)) {
		if err := metadata.CheckLevel(name, c.Features[name]); err != nil {
			return fmt.Errorf("build %s cannot join the cluster: %w", version(), err)
		}
	}
	return nil
}

// checkPeers returns an error if this build could not communicate with one of the given nodes.
// downtimeSteps describes the upgrade with downtime.
func checkPeers(peers []adminapi.NodeVersion, downtimeSteps string) error {
	local := transport.LocalVersion(version())
	var conflicts []string
	for _, n := range peers {
		v := transport.Version{Build: n.Version, MinProtocol: n.MinPeerProtocol, MaxProtocol: n.MaxPeerProtocol}
		if v.ConflictsWith(local) {
			conflicts = append(conflicts, fmt.Sprintf("  %s uses %s", nodeName(n.ID), v))
		}
	}

	if conflicts == nil {
		return nil
	}
	return fmt.Errorf("a rolling upgrade is not possible, because this binary uses %s, but:\n%s\n"+
		"Instead, stop all nodes together, which preserves their data: %s",
		local, strings.Join(conflicts, "\n"), downtimeSteps)
}

func nodeName(id int32) string {
	if id == unknownNode {
		return "the responding node"
	}
	return fmt.Sprintf("node %d", id)
}
