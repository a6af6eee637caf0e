package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/cmd/troupe/cli/explain"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// mistakesUpgradeForOutage describes a node of generationProtocol3.
const mistakesUpgradeForOutage = "the responding node uses peer protocol 3, and reports upgraded nodes as down " +
	"even while they are running"

// versionProbeTimeout limits the time that a hung node adds to the status.
const versionProbeTimeout = 5 * time.Second

// checkDetectsMismatches returns an error if the node could accept an upgraded node as lost. A
// replacement would prevent that node's rollback, and a recovery would split the cluster.
func checkDetectsMismatches(ctx context.Context, e *adminEndpoint) error {
	g, err := probeGeneration(ctx, e)
	switch {
	case errors.Is(err, errNotTroupe): // A proxy may forward only /admin.
		return nil
	case err == nil && g == generationProtocol3:
		return fmt.Errorf("cannot declare nodes lost at %s, because %s: run the same build on all nodes; if a disk "+
			"is really lost, repeat this command with the troupe binary of that build",
			e.url.Redacted(), mistakesUpgradeForOutage)
	}
	return err
}

// verifyOutages returns the status that e has reported, unless its down nodes may only have been
// upgraded. It then returns the status of an upgraded node, or else qualifies the findings.
func verifyOutages(ctx context.Context, e *adminEndpoint, status statusResponse) (statusResponse, error) {
	var down []int32
	for _, n := range status.Nodes {
		if !n.Up {
			down = append(down, n.ID)
		}
	}
	if down == nil {
		return status, nil
	}
	if g, err := probeGenerationBriefly(ctx, e); err != nil || g != generationProtocol3 {
		return status, nil
	}

	for _, address := range e.settings.Addresses {
		other, err := newAdminEndpoint(e.settings, address, defaultResponseTimeout)
		if err != nil {
			continue
		}
		if better, found := fetchMismatch(ctx, other); found && better.ClusterID == status.ClusterID {
			return better, nil
		}
	}

	explain.MarkOutagesUnverified(&status.ClusterStatus, down, mistakesUpgradeForOutage)
	var err error
	status.raw, err = json.Marshal(status.ClusterStatus)
	return status, err
}

func probeGenerationBriefly(ctx context.Context, e *adminEndpoint) (generation, error) {
	ctx, cancel := context.WithTimeout(ctx, versionProbeTimeout)
	defer cancel()
	return probeGeneration(ctx, e)
}

// fetchMismatch returns the node's status, if it reports an incompatible peer.
func fetchMismatch(ctx context.Context, e *adminEndpoint) (status statusResponse, found bool) {
	if g, err := probeGenerationBriefly(ctx, e); err != nil || g != generationCurrent {
		return status, false
	}

	err := e.getJSON(ctx, "/admin/status", &status)
	return status, err == nil && slices.ContainsFunc(status.Problems, func(p adminapi.Problem) bool {
		return clusterhealth.Kind(p.Kind) == clusterhealth.Incompatible
	})
}
