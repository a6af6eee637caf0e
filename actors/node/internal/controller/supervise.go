package controller

import (
	"errors"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/supervisor"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	movesTimeout = time.Second     // for one node to tell of its moves
	settledIn    = 5 * time.Second // a node must be up this long before anything is moved to it
)

// Supervise runs the supervisor actor until the node stops.
func (o *Controller) Supervise() {
	actor, err := supervisor.Spawn(o.Host, supervisorNode{o.nodeCtx, o}, o.nodeCtx.Log)
	if err != nil {
		o.nodeCtx.FatalUnlessStopping(err)
		return
	}
	o.supervisor.Store(actor)
	o.nodeCtx.Every(supervisor.TickInterval, func(time.Time) { actor.Tick() })
	actors.AwaitAll(o.nodeCtx, actor.Stop)
}

// supervisorNode implements supervisor.Node.
type supervisorNode struct {
	*nodectx.Node
	operator *Controller
}

func (n supervisorNode) AcceptsNewPartitions(id metadata.NodeID) bool {
	return n.Alive(id) && !n.operator.Leaders.NoLeader(id)
}

func (n supervisorNode) AcceptsMoves(id metadata.NodeID) bool {
	stable := id == n.ID || n.Transport.Up(id) && n.operator.Leaders.UpFor(id, n.Now()) >= settledIn
	return stable && !n.operator.Space.Low(id)
}

func (n supervisorNode) InternalReplicationFactor() int {
	return int(n.operator.Setting("offsets.topic.replication.factor").Int())
}

func (n supervisorNode) Reports() []supervisor.Report { return n.operator.gather() }

func (n supervisorNode) Commit(c metadata.Command) (metadata.Result, error) {
	ctx, cancel := n.Timeout(n.Context, nodectx.CommandTimeout)
	defer cancel()
	return n.operator.Submit(ctx, c)
}

func refusal(r metadata.Result) error {
	if r.Err == nil {
		return nil
	}
	return r.Err
}

// gather asks all nodes that are up what they tell of the shards they lead.
func (o *Controller) gather() []supervisor.Report {
	var mu sync.Mutex
	reports, _ := o.moves(o.nodeCtx.ID, rpc.Empty{})
	var asks []func()
	for _, peer := range o.nodeCtx.Peers() {
		if !o.nodeCtx.Transport.Up(peer) {
			continue
		}
		asks = append(asks, func() {
			ctx, cancel := o.nodeCtx.Timeout(o.nodeCtx.Context, movesTimeout)
			defer cancel()
			told, err := movesQuestion.Call(ctx, o.nodeCtx.Transport, peer, rpc.Empty{})
			if err != nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, told...)
		})
	}
	actors.RunConcurrently(o.nodeCtx, asks...)
	return reports
}

// movesQuestion asks how the changes of members are that the asked node leads.
var movesQuestion = rpc.Method[rpc.Empty, []supervisor.Report]{Name: "moves"}

// moves tells of the shards that this node leads: how large they are and how their changes of
// members stand; and of the replicas here that receive a log as a whole, how much of it they have,
// which their leaders do not know before it is all there.
func (o *Controller) moves(metadata.NodeID, rpc.Empty) ([]supervisor.Report, error) {
	reports := []supervisor.Report{}
	for _, ref := range o.Replicas.All() {
		raftGroup := ref.RaftGroup
		if ref.View().Role != replica.Leader {
			if g := ref.Membership(); g != nil && g.ReceivedIndex > 0 {
				reports = append(reports, supervisor.Report{RaftGroup: raftGroup, Pulled: &supervisor.Match{Replica: ref.Replica, Upto: g.ReceivedIndex}})
			}
			continue
		}
		r := supervisor.Report{RaftGroup: raftGroup, Bytes: ref.Bytes()}
		if g := ref.Membership(); g != nil && g.Leads {
			r.Last, r.Start, r.Waits, r.Refused = g.Last, g.Start, g.Waits, g.RejectedChanges
			for _, p := range g.Progress {
				r.Matches = append(r.Matches, supervisor.Match{Replica: p.Replica, Upto: p.Match})
			}
		}
		reports = append(reports, r)
	}
	return reports, nil
}

// planQuestion asks what the supervisor does, of the node that leads the metadata.
var planQuestion = rpc.Method[rpc.Empty, supervisor.Status]{Name: "plan"}

func (o *Controller) planned(metadata.NodeID, rpc.Empty) (supervisor.Status, error) {
	var s *supervisor.Status
	if actor := o.supervisor.Load(); actor != nil {
		s = actor.Status()
	}
	if s == nil {
		return supervisor.Status{}, errors.New("this node does not lead the metadata, or has only just begun to: ask again")
	}
	return *s, nil
}
