package supervisor

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/ordering"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// planReadReplicas returns the changes that give each partition of t exactly n read replicas. It
// retains up to n existing read replicas. New replicas prefer unused racks, then nodes with the
// fewest replicas.
func planReadReplicas(
	image *metadata.Image, usable func(metadata.NodeID) bool, t *metadata.Topic, n int,
) ([]metadata.AlterReplicas, error) {
	if n < 0 {
		return nil, protocol.Errorf(kerr.InvalidReplicationFactor,
			"invalid read replica count %d: must not be negative", n)
	}

	l := newClusterLoad(image, usable)
	var changes []metadata.AlterReplicas
	for _, p := range t.Partitions {
		targets, unchanged, err := l.placeReadReplicas(image, p, n)
		if err != nil {
			return nil, err
		}
		if unchanged {
			continue
		}

		changes = append(changes, metadata.AlterReplicas{
			RaftGroup: p.RaftGroup, Targets: targets, ExpectedReplicas: p.ReplicaIDs(),
		})
	}
	return changes, nil
}

// placeReadReplicas returns all targets of p with n read replicas, and whether they equal the
// current replicas.
func (l *clusterLoad) placeReadReplicas(
	image *metadata.Image, p *metadata.Partition, n int,
) (targets []metadata.Target, unchanged bool, err error) {
	taken := make(map[metadata.NodeID]bool)
	racks := make(map[string]int)
	count := 0
	unchanged = true

	for _, r := range p.Replicas {
		if r.Role == metadata.Reader {
			if count == n {
				unchanged = false
				continue
			}
			count++
		}

		targets = append(targets, metadata.Target{Node: r.Node, Role: r.Role})
		taken[r.Node] = true
		if node := image.Nodes[r.Node]; node != nil {
			racks[node.Rack]++
		}
	}

	for ; count < n; count++ {
		best := l.selectNode(func(a, b *nodeLoad) int {
			return cmp.Or(
				ordering.TrueFirst(a.usable, b.usable),
				cmp.Compare(racks[a.rack], racks[b.rack]),
				cmp.Compare(a.replicas, b.replicas),
				cmp.Compare(a.node, b.node),
			)
		}, taken)
		if best == nil {
			return nil, false, protocol.Errorf(kerr.InvalidReplicationFactor,
				"%s-%d has %d voting replicas in a cluster of %d nodes: at most %d read replicas are "+
					"possible, requested %d",
				p.Topic, p.Index, p.ReplicationFactor(), len(l.nodes), len(l.nodes)-p.ReplicationFactor(), n)
		}

		unchanged = false
		taken[best.node] = true
		racks[best.rack]++
		best.replicas++
		targets = append(targets, metadata.Target{Node: best.node, Role: metadata.Reader})
	}
	return targets, unchanged, nil
}
