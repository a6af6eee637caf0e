package metaclient

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
)

const (
	retryInterval = time.Second
	maxAttempts   = 5
	// stepTimeout bounds an RPC to a peer, and the wait for the image to reach a read index.
	stepTimeout = maxAttempts * retryInterval
)

var errNoReadIndex = errors.New("the metadata quorum is unreachable; check the nodes and the network between them")

// readIndexRPC obtains a read index through a peer.
var readIndexRPC = rpc.Method[rpc.Empty, uint64]{Name: "metadata-read-index"}

// Sync blocks until the image contains every change that was committed before the call. It retries
// for long enough to outlast an election, and then returns an error.
func (cl *Client) Sync() error {
	for attempt := 1; ; attempt++ {
		err := cl.syncOnce()
		if err == nil {
			return nil
		}
		if attempt == maxAttempts || cl.node.Wait(retryInterval, cl.node.Stopping) == 0 {
			return fmt.Errorf("confirm that metadata is current: %w", err)
		}
	}
}

func (cl *Client) syncOnce() error {
	index, err := cl.ReadIndex()
	if err != nil {
		return err
	}

	ctx, cancel := cl.node.Timeout(cl.node.Context, stepTimeout)
	defer cancel()
	isApplied := func() bool { return cl.node.Image().Index >= index }
	if cl.node.WaitUntil(ctx, &cl.node.ImageChanged, isApplied) != nil {
		return fmt.Errorf("applied index %d is below commit index %d; check the connection to the metadata leader",
			cl.node.Image().Index, index)
	}
	return nil
}

// ReadIndex obtains a read index from the metadata leader, directly or else through a peer.
func (cl *Client) ReadIndex() (uint64, error) {
	if index, err := cl.directReadIndex(); err == nil {
		return index, nil
	}

	// This node may have lost only its link to the metadata leader. An index from a peer
	// distinguishes that case from quorum loss, so that a node with a stale image is fenced
	// (ADR 13).
	for _, peer := range cl.node.Peers() {
		if cl.node.Stopped() || !cl.node.Alive(peer) {
			continue
		}

		ctx, cancel := cl.node.Timeout(cl.node.Context, stepTimeout)
		index, err := readIndexRPC.Call(ctx, cl.node.Transport, peer, rpc.Empty{})
		cancel()
		if err == nil {
			return index, nil
		}
	}
	return 0, errNoReadIndex
}

// directReadIndex obtains a read index through the local replica of __meta. It accepts a late
// response to any attempt, and fails immediately if no leader is known.
func (cl *Client) directReadIndex() (uint64, error) {
	var (
		once  sync.Once
		index uint64
	)
	done := make(chan struct{})
	deliver := func(i uint64) {
		once.Do(func() {
			index = i
			close(done)
		})
	}

	for attempt := 0; attempt < maxAttempts && cl.node.MetaLeader() >= 0 && !cl.node.Stopped(); attempt++ {
		cl.node.MetaReplica().Send(&replica.ReadIndex{ID: actors.Random(), Done: deliver})

		if cl.node.Wait(retryInterval, done, cl.node.Stopping) == 0 {
			return index, nil
		}
	}
	return 0, errNoReadIndex
}
