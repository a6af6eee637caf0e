package node

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var (
	mirrorReportRPC = rpc.Method[mirror.ReportRequest, mirror.Report]{Name: "mirror-report"}
	// mirrorOffsetsRPC returns a Kafka error code.
	mirrorOffsetsRPC = rpc.Method[offsets.MirroredGroup, int16]{Name: "mirror-offsets"}
)

const mirrorRPCTimeout = 5 * time.Second

// Mirrors returns the cluster's mirror administration interface. The caller must authorize its use.
func (n *Node) Mirrors() mirror.Admin { return n.mirrors }

// runMirrors starts and stops mirror workers to match the metadata, until the node stops.
func (n *builder) runMirrors() {
	defer n.mirrors.Close()
	for !n.nodeCtx.Stopped() {
		changed := n.nodeCtx.ImageChanged.Changed()
		n.mirrors.Reconcile()
		n.nodeCtx.Wait(actors.Forever, changed, n.nodeCtx.Stopping)
	}
}

// mirrorHost implements mirror.Host.
type mirrorHost struct{ *builder }

func (h mirrorHost) registerRPCs(t *rpc.Registry) {
	mirrorReportRPC.HandleInGoroutine(t, func(_ metadata.NodeID, r mirror.ReportRequest) (mirror.Report, error) {
		return h.Report(h.nodeCtx.Context, h.Self(), r)
	})
	mirrorOffsetsRPC.HandleAsync(t, func(_ metadata.NodeID, g offsets.MirroredGroup, reply func(int16, error)) {
		h.groups.DoLinearizable(g.ID, func(now int64, c *group.Coordinator) {
			c.CommitMirrored(now, g, func(err *kerr.Error) {
				if err != nil {
					reply(err.Code, nil)
					return
				}
				reply(0, nil)
			})
		}, func(err *protocol.Error) { reply(err.Kafka.Code, nil) })
	})
}

func (h mirrorHost) Now() time.Time { return h.nodeCtx.Now() }

func (h mirrorHost) SyncMetadata() error { return h.meta.Sync() }

func (h mirrorHost) CreateTopic(
	ctx context.Context, name string, partitions int, settings map[string]string, link metadata.TopicMirror,
) error {
	_, err := topicadmin.Create(ctx, h.services,
		topicadmin.NewTopic{Name: name, Partitions: partitions, Replicas: -1, Configs: settings, Mirror: &link})
	return err
}

func (h mirrorHost) GrowTopic(ctx context.Context, t *metadata.Topic, partitions int) error {
	return topicadmin.AddPartitions(ctx, h.services, t, partitions, nil, nil, false)
}

func (h mirrorHost) AlterTopic(ctx context.Context, t *metadata.Topic, settings map[string]string) error {
	return topicadmin.SetConfigs(ctx, h.services, t, settings)
}

func (h mirrorHost) Report(ctx context.Context, from metadata.NodeID, r mirror.ReportRequest) (mirror.Report, error) {
	ctx, cancel := h.nodeCtx.Timeout(ctx, mirrorRPCTimeout)
	defer cancel()
	if from != h.Self() {
		return mirrorReportRPC.Call(ctx, h.nodeCtx.Transport, from, r)
	}
	if h.nodeCtx.Fenced() {
		return mirror.Report{}, nil // A fenced node neither leads nor serves clients.
	}
	err := h.nodeCtx.WaitUntil(ctx, &h.nodeCtx.ImageChanged, func() bool { return h.Image().Index >= r.MinIndex })
	return h.mirrors.LocalReport(r.Mirror), err
}

func (h mirrorHost) CommitOffsets(ctx context.Context, g offsets.MirroredGroup) error {
	if h.Image().Topics[metadata.ConsumerOffsets] == nil {
		if err := topicadmin.EnsureInternal(ctx, h.services, metadata.ConsumerOffsets); err != nil {
			return err
		}
	}
	t := h.Image().Topics[metadata.ConsumerOffsets]
	if t == nil {
		return kerr.CoordinatorNotAvailable
	}
	leader := h.Leadership(t.Partitions[coordination.PartitionOf(g.ID, len(t.Partitions))].RaftGroup)
	if !leader.Known {
		return kerr.CoordinatorNotAvailable
	}
	ctx, cancel := h.nodeCtx.Timeout(ctx, mirrorRPCTimeout)
	defer cancel()
	code, err := mirrorOffsetsRPC.Call(ctx, h.rpcs, leader.Node, g)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(code)
}

func (h mirrorHost) SubmitAdminCommand(ctx context.Context, c metadata.Command) error {
	return h.meta.Commit(ctx, c)
}
