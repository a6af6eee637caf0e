package mirror

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/internal/rpc"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var (
	reportRPC = rpc.Method[reportRequest, report]{Name: "mirror-report"}
	// offsetsRPC returns a Kafka error code.
	offsetsRPC = rpc.Method[offsets.MirroredGroup, int16]{Name: "mirror-offsets"}
)

const rpcTimeout = 5 * time.Second

// RegisterRPCs registers the handlers for status reports and copied group offsets.
func (s *Service) RegisterRPCs(t *rpc.Registry) {
	reportRPC.HandleInGoroutine(t, func(_ metadata.NodeID, r reportRequest) (report, error) {
		return s.reportOf(s.node.Context, s.node.ID, r)
	})
	offsetsRPC.HandleAsync(t, func(_ metadata.NodeID, g offsets.MirroredGroup, reply func(int16, error)) {
		s.options.Groups.DoLinearizable(g.ID, func(now int64, c *group.Coordinator) {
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

// reportOf returns a node's localReport.
func (s *Service) reportOf(ctx context.Context, id metadata.NodeID, r reportRequest) (report, error) {
	ctx, cancel := s.node.Timeout(ctx, rpcTimeout)
	defer cancel()
	if id != s.node.ID {
		return reportRPC.Call(ctx, s.options.RPCs, id, r)
	}
	if s.node.Fenced() {
		return report{}, nil // A fenced node neither leads nor serves clients.
	}
	err := s.node.WaitUntil(ctx, &s.node.ImageChanged, func() bool { return s.node.Image().Index >= r.MinIndex })
	return s.localReport(r.Mirror), err
}

// commitOffsets calls offsets.Manager.CommitMirrored on the group's coordinator.
func (s *Service) commitOffsets(ctx context.Context, g offsets.MirroredGroup) error {
	if s.node.Image().Topics[metadata.ConsumerOffsets] == nil {
		if err := topicadmin.EnsureInternal(ctx, s.options.Topics, metadata.ConsumerOffsets); err != nil {
			return err
		}
	}
	t := s.node.Image().Topics[metadata.ConsumerOffsets]
	if t == nil {
		return kerr.CoordinatorNotAvailable
	}
	leader := s.options.Topics.Leadership(t.Partitions[coordination.PartitionOf(g.ID, len(t.Partitions))].RaftGroup)
	if !leader.Known {
		return kerr.CoordinatorNotAvailable
	}
	ctx, cancel := s.node.Timeout(ctx, rpcTimeout)
	defer cancel()
	code, err := offsetsRPC.Call(ctx, s.options.RPCs, leader.Node, g)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(code)
}
