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
var begunQuestion = rpc.Question[sharestate.Key, int16]{Name: "share-begun"}

// begun tells done why there is to be no state, nil if its group has begun to read the partition.
func (s *Shares) begun(k sharestate.Key, until time.Time, done func(*kerr.Error)) {
	e := &errand[struct{}]{
		Shares: s, topic: metadata.ConsumerOffsets, key: k.Group, until: until,
		done: func(_ struct{}, err *kerr.Error) { done(err) },
		here: func(done func(struct{}, *kerr.Error)) {
			s.begunHere(k, func(err *kerr.Error) { done(struct{}{}, err) })
		},
		there: func(at metadata.NodeID) (none struct{}, _ *kerr.Error) {
			code, err := ask(s, begunQuestion, at, k, until)
			var older *transport.RemoteError
			switch {
			case errors.As(err, &older): // its build does not know the question
				return none, nil
			case err != nil:
				return none, kerr.CoordinatorNotAvailable
			}
			return none, kerr.TypedErrorForCode(code)
		},
	}
	e.run(askAgain)
}

// check has the coordinator of a state on this node forget it if its group has not begun to read
// the partition.
func (s *Shares) check(k sharestate.Key, snapshot int32) {
	s.begun(k, s.here.Now().Add(askWithin), func(err *kerr.Error) {
		if err == kerr.InvalidRequest {
			s.states.Do(k.String(), func(_ int64, core *sharestate.Coordinator) { core.Forsake(k, snapshot) }, func(*protocol.Error) {})
		}
	})
}

// begunHere asks the coordinator on this node.
func (s *Shares) begunHere(k sharestate.Key, done func(*kerr.Error)) {
	s.options.Groups.Sure(k.Group, func(_ int64, core *group.Coordinator) {
		all, _ := core.Share.Begun(k.Group)
		if !slices.ContainsFunc(all, func(t sharegroup.BegunTopic) bool {
			return t.ID == k.Topic && slices.Contains(t.Partitions, k.Partition)
		}) {
			done(kerr.InvalidRequest)
			return
		}
		done(nil)
	}, func(err *protocol.Error) { done(err.Kafka) })
}
