package handler

import (
	"context"
	"encoding/json"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// resizer handles the partitions of an AlterPartitionAssignments request that has
// clusterinfo.ResizeTag. In a dry run, it is not safe for concurrent use.
type resizer struct {
	call    *Call
	request clusterinfo.ResizeRequest
	preview supervisor.Placer
}

func newResizer(c *Call, tag []byte) (*resizer, *protocol.Error) {
	r := &resizer{call: c}
	if err := json.Unmarshal(tag, &r.request); err != nil {
		return nil, protocol.Errorf(kerr.InvalidRequest, "malformed tagged field %d", clusterinfo.ResizeTag)
	}
	return r, nil
}

// resizePartition resizes one partition and returns its response entry.
func (r *resizer) resizePartition(
	ctx context.Context, want topicadmin.Reassignment,
) kmsg.AlterPartitionAssignmentsResponseTopicPartition {
	c := r.call
	resize := topicadmin.Resize{
		Topic: want.Topic, Partition: want.Partition, Voters: r.request.Voters, Budget: want.Budget,
	}

	var from, to []metadata.NodeID
	var err error
	if r.request.DryRun {
		from, to, err = resize.Preview(c.Cluster, &r.preview, r.isUsable)
	} else {
		from, to, err = resize.Commit(ctx, c.Cluster)
	}

	out := newReassignmentResult(want.Partition, err)
	if err != nil {
		return out
	}

	result, _ := json.Marshal(clusterinfo.ResizeResult{From: brokerIDs(from), To: brokerIDs(to)}) // It cannot fail.
	out.UnknownTags.Set(clusterinfo.ResizeTag, result)
	if !r.request.DryRun {
		out.ErrorMessage = c.warnIfTwoReplicas(want.Topic, len(to))
	}
	return out
}

// isUsable predicts whether the supervisor would give a replica to a node. The supervisor also
// excludes nodes that are low on disk space.
func (r *resizer) isUsable(id metadata.NodeID) bool {
	node := r.call.Cluster.Image().Nodes[id]
	return node != nil && node.State == metadata.Active && r.call.Cluster.Health().Of(id).CanLead()
}
