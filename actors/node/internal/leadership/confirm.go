package leadership

import (
	"context"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// pingRPC only shows that the receiver is running.
var pingRPC = rpc.Method[rpc.Empty, rpc.Empty]{Name: "ping"}

const (
	// maxConfirmationWait exceeds the time between a client's and a peer's detection of a closed
	// connection. That is usually about 10 ms, but longer on a busy machine.
	maxConfirmationWait = 100 * time.Millisecond
	// maxDistantWait replaces it for a node whose last ping took longer. Otherwise, every Metadata
	// request would pay for the round trip.
	maxDistantWait = 20 * time.Millisecond
	pingTimeout    = time.Second
)

// RemoteLeaders returns the other nodes that lead any of the Raft groups and are considered alive.
func (mgr *Manager) RemoteLeaders(raftGroups iter.Seq[storage.RaftGroupID]) (nodes []metadata.NodeID) {
	for s := range raftGroups {
		latest, ok := mgr.cache.get(s)
		isNew := ok && latest.node != mgr.nodeCtx.ID && !slices.Contains(nodes, latest.node)
		if isNew && mgr.nodeCtx.Alive(latest.node) {
			nodes = append(nodes, latest.node)
		}
	}
	return nodes
}

// ConfirmAlive blocks until each node has responded to a ping that was sent after the call, or is
// known to be down. It returns earlier if the time limit passes or the node stops.
//
// A client can notice a crash a few milliseconds before this node does. Its Metadata request would
// then return the dead leader, and use up the client's refresh (ADR 38).
func (mgr *Manager) ConfirmAlive(nodes []metadata.NodeID) {
	short, cancelShort := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, maxDistantWait)
	defer cancelShort()
	long, cancelLong := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, maxConfirmationWait)
	defer cancelLong()

	responses := make([]<-chan struct{}, len(nodes))
	for i, node := range nodes {
		responses[i] = mgr.requestPing(node)
	}

	for i, node := range nodes {
		// The distance is checked afterward, because a ping that fails meanwhile clears it.
		settled := mgr.awaitResponseOrFailure(short, node, responses[i])
		if !settled && !mgr.pings.isDistant(node) {
			mgr.awaitResponseOrFailure(long, node, responses[i])
		}
	}
}

// awaitResponseOrFailure returns false if ctx ends first.
func (mgr *Manager) awaitResponseOrFailure(ctx context.Context, node metadata.NodeID, responded <-chan struct{}) bool {
	for {
		// Subscribe before the check, or a change in between would be missed.
		changed := mgr.Updates().Changed()
		if !mgr.nodeCtx.Alive(node) {
			return true
		}

		const onChange, onResponse = 0, 1
		if event := mgr.nodeCtx.Wait(maxConfirmationWait, changed, responded, ctx.Done()); event != onChange {
			return event == onResponse
		}
	}
}

// requestPing returns a channel that is closed if the node responds to its next ping. A node has at
// most one ping in flight, and the callers that arrive meanwhile share the following one.
func (mgr *Manager) requestPing(node metadata.NodeID) <-chan struct{} {
	responded, isFirst := mgr.pings.join(node)
	if isFirst {
		mgr.nodeCtx.StartTask(func() { mgr.sendPings(node) })
	}
	return responded
}

// sendPings pings a node until no caller waits.
func (mgr *Manager) sendPings(node metadata.NodeID) {
	for responded := mgr.pings.take(node); responded != nil; responded = mgr.pings.take(node) {
		start := mgr.nodeCtx.Now()
		ctx, cancel := mgr.nodeCtx.Timeout(mgr.nodeCtx.Context, pingTimeout)
		_, err := pingRPC.Call(ctx, mgr.nodeCtx.Transport, node, rpc.Empty{})
		cancel()
		mgr.pings.setDistant(node, mgr.nodeCtx.Now().Sub(start) > maxDistantWait)

		// The RPC fails before the node counts as down, so the callers must continue to wait.
		if err == nil {
			close(responded)
		}
	}
}

// pingQueue holds the next ping of each node. The zero value is ready for use, and it is safe for
// concurrent use.
type pingQueue struct {
	mu sync.Mutex
	// next has a key for each node whose sendPings is running. The value is nil until a caller
	// requests another ping.
	next map[metadata.NodeID]chan struct{}
	// distant is set for each node whose last ping took longer than maxDistantWait.
	distant map[metadata.NodeID]bool
}

func (q *pingQueue) isDistant(node metadata.NodeID) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.distant[node]
}

// setDistant must follow a call of join.
func (q *pingQueue) setDistant(node metadata.NodeID, distant bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.distant[node] = distant
}

// join returns the next ping of a node. If isFirst is true, the caller must start sendPings.
func (q *pingQueue) join(node metadata.NodeID) (responded chan struct{}, isFirst bool) {
	q.mu.Lock()
	defer q.mu.Unlock()

	if q.next == nil {
		q.next = make(map[metadata.NodeID]chan struct{})
		q.distant = make(map[metadata.NodeID]bool)
	}

	responded, isRunning := q.next[node]
	if responded == nil {
		responded = make(chan struct{})
		q.next[node] = responded
	}
	return responded, !isRunning
}

// take removes and returns the next ping of a node. If it returns nil, sendPings must end.
func (q *pingQueue) take(node metadata.NodeID) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()

	responded := q.next[node]
	if responded == nil {
		delete(q.next, node)
	} else {
		q.next[node] = nil
	}
	return responded
}
