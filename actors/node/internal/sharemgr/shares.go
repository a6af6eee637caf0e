package sharemgr

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/instrument/tracing"
	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/sharestate"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GroupReader reads the state of the group coordinators on this node.
type GroupReader interface {
	// DoLinearizable calls run on the group's coordinator once a quorum has confirmed its leadership, or
	// calls reject with the error. Exactly one of the two is called, once.
	DoLinearizable(id string, run coordinator.Command[*group.Coordinator], reject func(*protocol.Error))
}

// Options are what the room works with. All functions are safe for any goroutine.
type Options struct {
	Coordinator coordinator.Options
	Groups      GroupReader // of this node
	Leader      func(storage.RaftGroupID) clusterinfo.LeaderAndISR
	Memory      int64 // for states; 0 does not bound it
	Client      Client
	Tracer      *tracing.Tracer // nil while tracing is off
}

// Shares keeps the states of share partitions, and has those that this node leads. Safe for any
// goroutine.
type Shares struct {
	*sharepartition.Host
	states  *coordinator.Host[*sharestate.Coordinator]
	letters *deadletter.Writer
	options Options
	here    *nodectx.Node
}

// retentionEvery is how often states are looked for whose topics are gone.
const retentionEvery = 10 * time.Minute

// New makes the room of a node.
func New(here *nodectx.Node, o Options) *Shares {
	s := &Shares{options: o, here: here}
	s.states = coordinator.New(coordinator.Kind[*sharestate.Coordinator]{
		Name: "shares", Topic: metadata.ShareGroupState, Partition: coordination.PartitionOf,
		New: func(b coordination.Budget) *sharestate.Coordinator {
			return sharestate.New(sharestate.Config{Budget: b, Gone: s.gone, Check: s.check})
		},
		Retention: retentionEvery, Memory: o.Memory,
	}, o.Coordinator)
	s.letters = s.newWriter()
	s.Host = sharepartition.New(sharepartition.Options{Host: o.Coordinator.Host, Runtime: here, State: s.State, Letters: s.letters.Write, Tracer: o.Tracer})
	return s
}

// gone reports whether there is no topic with an id, as far as is known here.
func (s *Shares) gone(topic [16]byte) bool { return s.here.Image().ByID[topic] == nil }

// Forget stops whatever there is for a shard that is gone from this node: the coordinator of its
// states, or those who share its records.
func (s *Shares) Forget(raftGroup storage.RaftGroupID) {
	s.states.StopCoordinator(raftGroup)
	s.Host.Forget(raftGroup)
}

// Close stops everything.
func (s *Shares) Close() {
	s.Host.Close()
	s.states.Close()
}

// answer is what a node says to a command of another one.
type answer struct {
	Code  int16            `json:"Code"` // Kafka's
	State sharestate.State `json:"State"`
}

// shareQuestion has the coordinator of a state do something with it.
var shareQuestion = rpc.Method[sharestate.Command, answer]{Name: "share-state"}

// Answer has the room answer what other nodes ask of it.
func (s *Shares) Answer(table *rpc.Registry) {
	lettersQuestion.HandleAsync(table, s.appendAsked)
	begunQuestion.HandleAsync(table, func(_ metadata.NodeID, k sharestate.Key, reply func(int16, error)) {
		s.begunHere(k, func(_ bool, err *kerr.Error) {
			if err != nil {
				reply(err.Code, nil)
				return
			}
			reply(0, nil)
		})
	})
	partitionInitRPC.HandleAsync(table, s.handlePartitionInit)
	shareQuestion.HandleAsync(table, func(_ metadata.NodeID, c sharestate.Command, reply func(answer, error)) {
		s.doHere(c, func(is sharestate.State, err *kerr.Error) {
			if err != nil {
				reply(answer{Code: err.Code}, nil)
				return
			}
			reply(answer{State: is}, nil)
		})
	})
}

// doHere has the coordinator on this node carry out a command.
func (s *Shares) doHere(c sharestate.Command, done sharestate.Outcome) {
	ask := s.states.Do
	if c.Act == sharestate.Look { // it writes nothing by which another coordinator would be noticed
		ask = s.states.DoLinearizable
	}
	ask(c.Key.String(), func(now int64, core *sharestate.Coordinator) { core.Do(now, c, done) }, func(err *protocol.Error) { done(sharestate.State{}, err.Kafka) })
}
