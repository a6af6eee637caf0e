package status

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// Progress returns the applied index of the metadata and of each partition replica assigned to this
// node. Unlike the ISR, which tolerates lag, it shows which writes are on this node's disk.
func (o *Observer) Progress() adminapi.Progress {
	image := o.nodeCtx.Image()
	identity := o.nodeCtx.Identity()
	assigned := image.ReplicasOnNode(o.nodeCtx.ID, identity.Incarnation)

	progress := adminapi.Progress{MetadataIndex: image.Index}
	for _, group := range slices.Sorted(maps.Keys(assigned)) {
		placed := assigned[group]
		r := adminapi.ReplicaProgress{
			Topic:     placed.Partition.Topic,
			Partition: placed.Partition.Index,
			RaftGroup: uint64(group),
		}

		// A replica that is being replaced can still run under its previous ID.
		if ref := o.Replicas.Get(group); ref != nil && ref.Replica == placed.Replica.ID {
			r.Applied = ref.View().Applied()
		}
		progress.Replicas = append(progress.Replicas, r)
	}
	return progress
}
