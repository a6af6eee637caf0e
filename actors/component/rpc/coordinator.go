package rpc

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// The delay between two attempts of a CoordinatorCall doubles within this range.
const minCoordinatorBackoff, maxCoordinatorBackoff = 20 * time.Millisecond, 320 * time.Millisecond

// CoordinatorCall is a request to the local or remote coordinator of a key. It is retried until the
// deadline while that coordinator is moving, loading or unavailable. The outcome of a failed RPC is
// unknown, so the request must be safe to repeat.
type CoordinatorCall[T any] struct {
	Node    *nodectx.Node
	Leaders interface {
		LeaderOf(storage.RaftGroupID) clusterinfo.LeaderAndISR
	}
	Topic, Key string // the coordinators' internal topic, and the key that selects its partition
	Deadline   time.Time

	Local  func(done func(T, *kerr.Error)) // must not block
	Remote func(ctx context.Context, to metadata.NodeID) (result T, kafkaCode int16, err error)
}

// Start begins the call without blocking. It calls done once, with the last attempt's result.
func (c *CoordinatorCall[T]) Start(done func(T, *kerr.Error)) { c.attempt(0, done) }

func (c *CoordinatorCall[T]) attempt(retries int, done func(T, *kerr.Error)) {
	onResult := func(got T, err *kerr.Error) {
		delay := backoff.Delay(retries, minCoordinatorBackoff, maxCoordinatorBackoff)
		isRetriable := err == kerr.NotCoordinator || err == kerr.CoordinatorNotAvailable ||
			err == kerr.CoordinatorLoadInProgress
		if !isRetriable || c.Node.Stopped() || !c.Node.Now().Add(delay).Before(c.Deadline) {
			done(got, err)
			return
		}
		c.Node.After(delay, func() { c.attempt(retries+1, done) })
	}

	var leader clusterinfo.LeaderAndISR
	if t := c.Node.Image().Topics[c.Topic]; t != nil {
		leader = c.Leaders.LeaderOf(t.Partitions[coordination.PartitionOf(c.Key, len(t.Partitions))].RaftGroup)
	}

	var zero T
	switch {
	case !leader.Known:
		onResult(zero, kerr.CoordinatorNotAvailable)
	case leader.Node == c.Node.ID:
		c.Local(onResult)
	default:
		if started := c.Node.StartTask(func() { onResult(c.callRemote(leader.Node)) }); !started {
			done(zero, kerr.CoordinatorNotAvailable)
		}
	}
}

func (c *CoordinatorCall[T]) callRemote(to metadata.NodeID) (zero T, _ *kerr.Error) {
	ctx, cancel := c.Node.Timeout(c.Node.Context, c.Deadline.Sub(c.Node.Now()))
	defer cancel()

	got, code, err := c.Remote(ctx, to)
	if err != nil {
		c.Node.Log.Debug("coordinator RPC failed", "node", to, "topic", c.Topic, "key", c.Key, "error", err)
		return zero, kerr.CoordinatorNotAvailable
	}
	return got, kerr.TypedErrorForCode(code)
}
