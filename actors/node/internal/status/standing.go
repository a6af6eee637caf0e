package status

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// errNotLeading answers a node that takes this one for a leader which it is not, or not any more.
var errNotLeading = errors.New("node: the shard is not led here")

// QuorumStatus implements handler.LeaderClient.
func (o *Observer) QuorumStatus(ctx context.Context, s storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	l := o.Leaders.LeaderOf(s)
	var out clusterinfo.QuorumStatus
	var err error
	switch {
	case !l.Known:
		return out, protocol.Errorf(kerr.LeaderNotAvailable, "no leader is known that could tell")
	case l.Node == o.here.ID:
		out, err = o.standingHere(ctx, s)
	default:
		out, err = standingQuestion.Call(ctx, o.here.Transport, l.Node, s)
	}
	if err != nil {
		return out, protocol.Errorf(kerr.LeaderNotAvailable, "node %d, which leads, did not tell: %v", l.Node, err)
	}
	return out, nil
}

func (o *Observer) standingHere(ctx context.Context, s storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	ref := o.Replicas.Get(s)
	if ref == nil {
		return clusterinfo.QuorumStatus{}, errNotLeading
	}
	asked := nodectx.NewCollectorExpecting[replica.Status](1)
	ref.Send(&replica.GetStatus{Done: func(s replica.Status) { asked.Add(s) }, OnStopped: func() { asked.Add() }})
	for _, at := range asked.Wait(ctx, o.here) {
		if at.Established {
			return o.standingOf(at), nil
		}
	}
	return clusterinfo.QuorumStatus{}, errNotLeading
}

// standingOf makes of what a leader says what is told of it.
func (o *Observer) standingOf(at replica.Status) clusterinfo.QuorumStatus {
	out := clusterinfo.QuorumStatus{Leader: o.here.ID, Epoch: int32(at.Term), Commit: at.Commit, Members: []clusterinfo.ReplicaProgress{
		{Replica: at.Replica, Node: o.here.ID, RecentActive: true, Match: at.Last},
	}}
	for _, f := range at.Followers {
		out.Members = append(out.Members, clusterinfo.ReplicaProgress{
			Replica: f.Replica, Node: f.Node, Learner: f.Learner, RecentActive: f.Reachable,
			Match: at.Last - f.Lag, Lag: f.Lag, LagTime: f.LagTime,
		})
	}
	return out
}

// standingQuestion asks the leader of a shard how its members stand.
var standingQuestion = rpc.Method[storage.RaftGroupID, clusterinfo.QuorumStatus]{Name: "standing"}

func (o *Observer) standingAsked(_ metadata.NodeID, s storage.RaftGroupID) (clusterinfo.QuorumStatus, error) {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	return o.standingHere(ctx, s)
}
