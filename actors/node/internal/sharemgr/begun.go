package sharemgr

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	sharegroup "github.com/troupe-mq/troupe/protocol/group/share"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// begunQuestion asks the coordinator of a share group whether the group has begun to read a
// partition, and is answered with Kafka's code: INVALID_REQUEST if not.
var begunQuestion = rpc.Method[sharestate.Key, int16]{Name: "share-begun"}

// partitionInitRPC supersedes begunQuestion. Its response also specifies where the group starts.
var partitionInitRPC = rpc.Method[sharestate.Key, partitionInitResponse]{Name: "share-partition-init"}

type partitionInitResponse struct {
	Code  int16 `json:"Code"`  // Kafka error code, as for begunQuestion
	Added bool  `json:"Added"` // see sharegroup.BegunTopic.IsAdded
}

func (s *Shares) handlePartitionInit(_ metadata.NodeID, k sharestate.Key, reply func(partitionInitResponse, error)) {
	s.begunHere(k, func(added bool, err *kerr.Error) {
		resp := partitionInitResponse{Added: added}
		if err != nil {
			resp.Code = err.Code
		}
		reply(resp, nil)
	})
}

// begun queries the group coordinator. It calls done with INVALID_REQUEST if the group does not consume
// the partition. added is true if the partition was added after the group started to consume the topic.
func (s *Shares) begun(k sharestate.Key, until time.Time, done func(added bool, err *kerr.Error)) {
	e := &errand[bool]{
		Shares: s, topic: metadata.ConsumerOffsets, key: k.Group, until: until, done: done,
		here: func(done func(bool, *kerr.Error)) { s.begunHere(k, done) },
		there: func(at metadata.NodeID) (bool, *kerr.Error) {
			var unsupported *transport.RemoteError
			resp, err := ask(s, partitionInitRPC, at, k, until)
			if errors.As(err, &unsupported) {
				resp.Code, err = ask(s, begunQuestion, at, k, until)
			}
			switch {
			case errors.As(err, &unsupported): // the peer predates both RPCs
				return false, nil
			case err != nil:
				return false, kerr.CoordinatorNotAvailable
			}
			return resp.Added, kerr.TypedErrorForCode(resp.Code)
		},
	}
	e.run(askAgain)
}

// check has the coordinator of a state on this node forget it if its group has not begun to read
// the partition.
func (s *Shares) check(k sharestate.Key, snapshot int32) {
	s.begun(k, s.here.Now().Add(askWithin), func(_ bool, err *kerr.Error) {
		if err == kerr.InvalidRequest {
			s.states.Do(k.String(), func(_ int64, core *sharestate.Coordinator) { core.Forsake(k, snapshot) }, func(*protocol.Error) {})
		}
	})
}

// begunHere asks the coordinator on this node.
func (s *Shares) begunHere(k sharestate.Key, done func(added bool, err *kerr.Error)) {
	s.options.Groups.DoLinearizable(k.Group, func(_ int64, core *group.Coordinator) {
		all, _ := core.Share.Begun(k.Group)
		topic := sharegroup.FindTopic(all, k.Topic)
		if !slices.Contains(topic.Partitions, k.Partition) {
			done(false, kerr.InvalidRequest)
			return
		}
		done(topic.IsAdded(k.Partition), nil)
	}, func(err *protocol.Error) { done(false, err.Kafka) })
}
