package mirror

import (
	"cmp"
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/coordination/group/share"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var (
	reportRPC = rpc.Method[reportRequest, report]{Name: "mirror-report"}
	// offsetsRPC returns a Kafka error code.
	offsetsRPC = rpc.Method[offsets.MirroredGroup, int16]{Name: "mirror-offsets"}
	// shareRPC returns a Kafka error code.
	shareRPC  = rpc.Method[shareRequest, int16]{Name: "mirror-share-topic"}
	groupsRPC = rpc.Method[groupsRequest, groupsPage]{Name: "mirror-groups"}
)

// shareRequest records that a share group consumes a topic, and creates the group if necessary.
type shareRequest struct {
	Group string           `json:"Group"`
	Topic metadata.TopicID `json:"Topic"`
}

// groupsRequest requests the offsets of a mirror's topics from one group coordinator.
type groupsRequest struct {
	Mirror    string `json:"Mirror"`
	Since     int64  `json:"Since"` // creation time of the mirror
	Partition int32  `json:"Partition"`
	After     []byte `json:"After"` // last group ID of the previous page
}

// groupsPage contains groups in ID order. The last page is empty.
type groupsPage struct {
	Groups []listedGroup `json:"Groups"`
	Code   int16         `json:"Code"` // Kafka error code
}

type listedGroup struct {
	ID      []byte                `json:"ID"` // not necessarily valid UTF-8
	Offsets []offsets.LocalOffset `json:"Offsets"`
	// Share marks a share group. Its Offsets only identify its partitions.
	Share bool `json:"Share,omitempty"`
}

// offsetsPerPage is the number of offsets after which a groupsPage ends.
const offsetsPerPage = 2000

const rpcTimeout = 5 * time.Second

// RegisterRPCs registers the handlers for status reports and group offsets.
func (s *Service) RegisterRPCs(t *rpc.Registry) {
	reportRPC.HandleInGoroutine(t, func(_ metadata.NodeID, r reportRequest) (report, error) {
		return s.reportOf(s.node.Context, s.node.ID, r)
	})

	offsetsRPC.HandleAsync(t, func(_ metadata.NodeID, g offsets.MirroredGroup, reply func(int16, error)) {
		s.options.Groups.DoLinearizable(g.ID, func(now int64, c *group.Coordinator) {
			c.CommitMirrored(now, g, replyWithCode(reply))
		}, func(err *protocol.Error) { reply(err.Kafka.Code, nil) })
	})

	shareRPC.HandleAsync(t, func(_ metadata.NodeID, r shareRequest, reply func(int16, error)) {
		s.options.Groups.DoLinearizable(r.Group, func(now int64, c *group.Coordinator) {
			if err := s.initializeShareTopic(now, c, r); err != nil {
				reply(err.Code, nil)
				return
			}
			c.AfterCommit(r.Group, replyWithCode(reply))
		}, func(err *protocol.Error) { reply(err.Kafka.Code, nil) })
	})

	groupsRPC.HandleAsync(t, func(_ metadata.NodeID, r groupsRequest, reply func(groupsPage, error)) {
		s.options.Groups.DoAtPartition(r.Partition, true, func(_ int64, c *group.Coordinator) {
			reply(s.readGroupsPage(c, r), nil)
		}, func(err *protocol.Error) { reply(groupsPage{Code: err.Kafka.Code}, nil) })
	})
}

func replyWithCode(reply func(int16, error)) func(*kerr.Error) {
	return func(err *kerr.Error) {
		if err != nil {
			reply(err.Code, nil)
			return
		}
		reply(0, nil)
	}
}

func (s *Service) initializeShareTopic(now int64, c *group.Coordinator, r shareRequest) *kerr.Error {
	t := s.node.Image().ByID[r.Topic]
	if t == nil {
		return kerr.UnknownTopicID
	}

	known, _ := c.Share.InitializedTopics(r.Group)
	old := share.FindTopic(known, t.ID)
	if len(old.Partitions) >= len(t.Partitions) {
		return nil
	}

	topic := share.InitializedTopic{ID: t.ID, Name: t.Name}
	topic.FirstAdded = cmp.Or(old.FirstAdded, int32(len(old.Partitions))) // Added partitions start at 0.
	for _, p := range t.Partitions {
		topic.Partitions = append(topic.Partitions, p.Index)
	}
	return c.Share.RestoreTopic(now, r.Group, topic)
}

func (s *Service) readGroupsPage(c *group.Coordinator, r groupsRequest) (page groupsPage) {
	image := s.node.Image()
	numOffsets := 0
	isMirrored := func(name string) bool {
		t := image.Topics[name]
		return t != nil && t.Mirror != nil && t.Mirror.Name == r.Mirror
	}

	for _, id := range c.GroupIDs() {
		if id <= string(r.After) {
			continue
		}

		g := listedGroup{ID: []byte(id), Offsets: c.LocalOffsets(id, r.Since, isMirrored)}
		topics, _ := c.Share.InitializedTopics(id) // Other group types have none.
		for _, t := range topics {
			if !isMirrored(t.Name) {
				continue
			}
			for _, index := range t.Partitions {
				var o offsets.LocalOffset
				o.Topic = t.Name
				o.TopicID = t.ID
				o.Partition = index
				o.Offset = -1
				g.Share = true
				g.Offsets = append(g.Offsets, o)
			}
		}

		if len(g.Offsets) > 0 {
			page.Groups = append(page.Groups, g)
			numOffsets += len(g.Offsets)
			if numOffsets >= offsetsPerPage {
				break
			}
		}
	}
	return page
}

// listGroups returns the groups of one coordinator partition that have offsets for m's topics.
func (s *Service) listGroups(ctx context.Context, p *metadata.Partition, m *metadata.Mirror) ([]listedGroup, error) {
	var all []listedGroup
	r := groupsRequest{Mirror: m.Name, Since: m.Created, Partition: p.Index}
	for {
		page, err := callLeader(ctx, s, groupsRPC, p, r)
		err = cmp.Or(err, kerr.ErrorForCode(page.Code))
		if err != nil || len(page.Groups) == 0 {
			return all, err
		}
		all = append(all, page.Groups...)
		r.After = all[len(all)-1].ID
	}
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
	return callCoordinator(ctx, s, offsetsRPC, g.ID, g)
}

// internalTopic returns a coordinator topic, and creates it if necessary.
func (s *Service) internalTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if s.node.Image().Topics[name] == nil {
		if err := topicadmin.EnsureInternal(ctx, s.options.Topics, name); err != nil {
			return nil, err
		}
	}
	if t := s.node.Image().Topics[name]; t != nil {
		return t, nil
	}
	return nil, kerr.CoordinatorNotAvailable
}

// callCoordinator sends a request to a group's coordinator.
func callCoordinator[R any](ctx context.Context, s *Service, method rpc.Method[R, int16], id string, r R) error {
	t, err := s.internalTopic(ctx, metadata.ConsumerOffsets)
	if err != nil {
		return err
	}

	p := t.Partitions[coordination.PartitionOf(id, len(t.Partitions))]
	code, err := callLeader(ctx, s, method, p, r)
	return cmp.Or(err, kerr.ErrorForCode(code))
}

func callLeader[R, T any](
	ctx context.Context, s *Service, method rpc.Method[R, T], p *metadata.Partition, r R,
) (T, error) {
	leader := s.options.Topics.Leadership(p.RaftGroup)
	if !leader.Known {
		var none T
		return none, kerr.CoordinatorNotAvailable
	}

	ctx, cancel := s.node.Timeout(ctx, rpcTimeout)
	defer cancel()
	return method.Call(ctx, s.options.RPCs, leader.Node, r)
}
