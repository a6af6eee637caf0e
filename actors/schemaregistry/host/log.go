package host

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/topicadmin"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// rpcTimeout limits one append, and is the base timeout of a read.
const rpcTimeout = 3 * time.Second

// Cluster provides the node services that a Log uses.
type Cluster interface {
	topicadmin.Cluster
	// Replica returns the local replica of a Raft group, or nil.
	Replica(storage.RaftGroupID) *replica.Ref
}

// Log reads and appends to the _schemas partition through its leader. It is safe for concurrent
// use.
type Log struct {
	node         *nodectx.Node
	cluster      Cluster
	rpcs         rpc.Transport
	syncMetadata func() error
	readTimeouts rpc.AdaptiveTimeouts[metadata.NodeID]
}

// NewLog returns a Log. syncMetadata must block until the image contains all committed changes.
func NewLog(n *nodectx.Node, c Cluster, rpcs rpc.Transport, syncMetadata func() error) *Log {
	return &Log{node: n, cluster: c, rpcs: rpcs, syncMetadata: syncMetadata}
}

// RegisterRPCs registers the leader's handlers.
func (l *Log) RegisterRPCs(r *rpc.Registry) {
	readRPC.HandleInGoroutine(r, l.serveRead)
	appendRPC.HandleAsync(r, l.serveAppend)
}

// Topic returns the topic, or nil if this node does not know it.
func (l *Log) Topic() *metadata.Topic { return l.node.Image().Topics[metadata.Schemas] }

// Create creates the topic if it does not exist.
func (l *Log) Create(ctx context.Context) error { return topicadmin.EnsureSchemas(ctx, l.cluster) }

var (
	errNoLeader  = errors.New("the _schemas partition has no leader; run `troupe cluster status`")
	errNotLeader = errors.New("the leader of the _schemas partition has changed")
)

// Leader returns the node that leads the partition.
func (l *Log) Leader() (metadata.NodeID, error) {
	if t := l.Topic(); t != nil {
		if leader := l.cluster.Leadership(t.Partitions[0].RaftGroup); leader.Known {
			return leader.Node, nil
		}
	}
	return -1, errNoLeader
}

// localLeader returns the topic and its local replica if that replica leads.
func (l *Log) localLeader() (*metadata.Topic, *replica.Ref, error) {
	if t := l.Topic(); t != nil {
		if ref := l.cluster.Replica(t.Partitions[0].RaftGroup); ref != nil && ref.View().Role == replica.Leader {
			return t, ref, nil
		}
	}
	return nil, nil, errNotLeader
}

// CheckWritable returns an error if the topic is read-only, or if its configuration would lose
// schemas.
func (l *Log) CheckWritable(t *metadata.Topic) *protocol.Error {
	if err := l.node.Image().CheckOperation(t, metadata.OpBrokerWrite); err != nil {
		return err
	}
	if policy := t.Settings().Policy; !policy.Compact || policy.Delete {
		return protocol.Errorf(kerr.InvalidConfig,
			"its topic has the wrong cleanup policy: run `troupe topic alter %s --set cleanup.policy=compact`", t.Name)
	}
	return nil
}

type appendRequest struct {
	After Position `json:"After"`
	Batch []byte   `json:"Batch"`
}

// appendRPC responds with the reason for a rejection, or with "" after the commit.
var appendRPC = rpc.Method[appendRequest, string]{Name: "schemas-append"}

// RejectedError is the failure of an append that certainly had no effect.
type RejectedError struct{ error }

// Append appends a record batch if the log still ends at after, and waits until it is committed.
// After an error other than RejectedError, the batch may still be committed.
func (l *Log) Append(ctx context.Context, after Position, b []byte) error {
	leader, err := l.Leader()
	if err != nil {
		return RejectedError{err}
	}

	ctx, cancel := l.node.Timeout(ctx, rpcTimeout)
	defer cancel()
	rejection, err := appendRPC.Call(ctx, l.rpcs, leader, appendRequest{After: after, Batch: b})
	if rejection != "" {
		return RejectedError{errors.New(rejection)}
	}
	return err
}

func (l *Log) serveAppend(_ metadata.NodeID, r appendRequest, reply func(string, error)) {
	t, ref, err := l.localLeader()
	if err != nil || ref.View().RaftGroup != r.After.RaftGroup || ref.View().Epoch != r.After.LeaderEpoch {
		reply(errNotLeader.Error(), nil)
		return
	}

	if err := l.CheckWritable(t); err != nil {
		reply(err.Detail, nil)
		return
	}

	minISR := t.MinISR(t.Partitions[0])
	if len(ref.View().InSync) < minISR {
		reply("the _schemas partition has fewer in-sync replicas than min.insync.replicas", nil)
		return
	}

	ref.Append(&replica.AppendRequest{
		Batches: r.Batch, Epoch: r.After.LeaderEpoch, ExpectedEnd: &r.After.Offset, MinISR: minISR,
		Done: func(result replica.AppendResult) {
			// The RPC's result reports a rejection, which certainly had no effect. Any other
			// failure is sent as an error, because the batch may still be committed and the caller
			// must not assume otherwise.
			switch result.Err {
			case nil:
				reply("", nil)
			case replica.ErrUnexpectedEnd:
				reply(result.Err.Detail, nil)
			default:
				reply("", result.Err)
			}
		},
	})
}
