package metadata

import "slices"

// IsClusterQuorum reports whether the given distinct nodes represent a cluster of clusterSize nodes.
// They must be a majority of the nodes, or hold a majority of the votes in meta, the metadata Raft
// group, which may be nil. One node never represents a larger cluster. Two cluster quorums can be
// disjoint, so the result must not be used for mutual exclusion.
func IsClusterQuorum(nodes []NodeID, clusterSize int, meta *Partition) bool {
	if 2*len(nodes) > clusterSize {
		return true
	}
	if meta == nil || len(nodes) < 2 {
		return false
	}

	voters := meta.CurrentVoters()
	present := 0
	for _, r := range voters {
		if !r.Lost && slices.Contains(nodes, r.Node) {
			present++
		}
	}
	return 2*present > len(voters)
}
