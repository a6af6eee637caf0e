package status

import (
	"fmt"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Versions returns the cluster's feature levels, and the versions that its members are running.
func (o *Observer) Versions() adminapi.Versions {
	image := o.nodeCtx.Image()
	all := adminapi.Versions{Features: map[string]int16{}}
	for _, name := range image.FeaturesInUse() {
		all.Features[name] = image.Feature(name)
	}

	add := func(id metadata.NodeID, v transport.Version) {
		all.Nodes = append(all.Nodes, adminapi.NodeVersion{
			ID: int32(id), Version: v.Build, MinPeerProtocol: v.MinProtocol, MaxPeerProtocol: v.MaxProtocol,
		})
	}
	add(o.nodeCtx.ID, transport.LocalVersion(o.Version))
	for _, p := range o.nodeCtx.Transport.Stats() {
		if image.Nodes[p.Peer] != nil {
			add(p.Peer, p.Version)
		}
	}
	return all
}

// mismatches describes the running peers whose builds are incompatible with this node's.
func (o *Observer) mismatches() map[metadata.NodeID]clusterhealth.Mismatch {
	all := map[metadata.NodeID]clusterhealth.Mismatch{}
	for id, v := range o.nodeCtx.IncompatiblePeers() {
		// A node cannot register an incompatible build, so the registration may be outdated.
		version := v.String()
		if n := o.nodeCtx.Image().Nodes[id]; n != nil && v.Build == "" {
			version += fmt.Sprintf(" (last registered build %s)", n.Version)
		}

		all[id] = clusterhealth.Mismatch{Build: v.Build, Reason: fmt.Sprintf("uses %s, but node %d uses %s",
			version, o.nodeCtx.ID, transport.LocalVersion(o.Version))}
	}
	return all
}

// withMismatches adds the incompatible peers, if any, to the reason why the node is not ready.
func (o *Observer) withMismatches(unready error) error {
	mismatches := o.mismatches()
	for _, id := range slices.Sorted(maps.Keys(mismatches)) {
		unready = fmt.Errorf("%w; incompatible version: node %d %s", unready, id, mismatches[id].Reason)
	}
	return unready
}
