package main

import (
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

// errNoVersions reports a server without /version. Every build that this one can join has that
// path.
var errNoVersions = errors.New("is not a Troupe node, or its build is too old for a rolling upgrade to this binary")

// unsupportedRelease is the abbreviated commit of the release that has /version and a supported
// peer protocol, but precedes the previous release. Only its version name distinguishes it.
const unsupportedRelease = "291a3e5"

const oldBuildRemedy = "Upgrade through each release that the changelog names, or stop all nodes together, " +
	"which preserves their data"

// runningCluster describes the cluster that this build would join.
type runningCluster adminapi.Versions

// fetchRunningCluster queries one node, and needs no credentials. downtimeSteps describes the
// upgrade with downtime, which is a remedy for errNoVersions.
func fetchRunningCluster(ctx context.Context, e *adminEndpoint, downtimeSteps string) (runningCluster, error) {
	var c runningCluster
	err := e.getJSON(ctx, "/version", &c)
	if errors.As(err, new(notFoundError)) {
		return c, fmt.Errorf("%s %w\n%s: %s", e.url.Redacted(), errNoVersions, oldBuildRemedy, downtimeSteps)
	}
	return c, err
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

// checkPeers returns an error if this build cannot run in a cluster with one of the given nodes.
// downtimeSteps describes the upgrade with downtime.
func checkPeers(peers []adminapi.NodeVersion, downtimeSteps string) error {
	local := transport.LocalVersion(version())
	var conflicts []string
	for _, n := range peers {
		v := transport.Version{Build: n.Version, MinProtocol: n.MinPeerProtocol, MaxProtocol: n.MaxPeerProtocol}
		if strings.Contains(n.Version, unsupportedRelease) {
			return fmt.Errorf("node %d runs build %s, which is too old for a rolling upgrade to this binary\n%s: %s",
				n.ID, n.Version, oldBuildRemedy, downtimeSteps)
		}
		if v.ConflictsWith(local) {
			conflicts = append(conflicts, fmt.Sprintf("  node %d uses %s", n.ID, v))
		}
	}

	if conflicts == nil {
		return nil
	}
	return fmt.Errorf("a rolling upgrade is not possible, because this binary uses %s, but:\n%s\n"+
		"Instead, stop all nodes together, which preserves their data: %s",
		local, strings.Join(conflicts, "\n"), downtimeSteps)
}
