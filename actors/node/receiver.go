package node

import (
	"errors"

	"github.com/troupe-mq/troupe/actors/node/internal/membership"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// receiver gets what the peers send.
type receiver struct{ n *Node }

var _ transport.Receiver = receiver{}

// Raft implements transport.Receiver.
//
// Messages of a node that was not seen to be of the same cluster are dropped: the replicas of
// __meta have the same names in every cluster. When a link breaks, what came over it is all handed
// out before a replica hears that the node is down, or not at all: a heartbeat behind that word
// would give the replica its dead leader back, and have it wait for an election timeout.
func (r receiver) Raft(from metadata.NodeID, messages []transport.Raft) {
	r.n.members.While(from, func() { r.n.hosting.HandOut(from, messages) })
}

// Told implements transport.Receiver.
func (r receiver) Told(from metadata.NodeID, kind string, body []byte) {
	var err error
	switch {
	case !r.n.members.Verified(from):
	case kind == membership.TellRun:
		err = r.n.members.Told(from, body)
	default:
		err = errors.New("not known here: is the node of a newer version?")
	}
	if err != nil {
		r.n.here.Log.Warn("what a node told could not be used", "from", from, "what", kind, "error", err)
	}
}

// ChunkRequest implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) ChunkRequest(from metadata.NodeID, request *raft.Pull) {
	if r.n.members.Verified(from) {
		r.n.hosting.Pulled(from, request)
	}
}

// Chunk implements transport.Receiver. It ignores nodes that are not verified members.
func (r receiver) Chunk(from metadata.NodeID, chunk *raft.Chunk) {
	if r.n.members.Verified(from) {
		r.n.hosting.Chunk(chunk)
	}
}

// Ask implements transport.Receiver.
func (r receiver) Ask(from metadata.NodeID, kind string, body []byte, reply func([]byte, error)) {
	r.n.members.Ask(from, kind, body, reply)
}

// Unreachable implements transport.Receiver.
func (r receiver) Unreachable(s storage.RaftGroupID, to storage.ReplicaID) {
	r.n.hosting.Unreachable(s, to)
}

// Linked implements transport.Receiver.
func (r receiver) Linked(peer metadata.NodeID, up bool) {
	r.n.here.Log.Info("link to a node changed", "peer", peer, "up", up)
	if up {
		r.n.here.Do(func() {
			r.n.leaders.TellAll(peer)
			r.n.space.Tell(peer)
		})
	} else {
		r.n.members.Unlinked(peer)
		r.n.hosting.Down(peer)
	}
	r.n.here.Linked.Fire()
	r.n.leaders.News().Fire()
}

// answerQuestions says who answers what other nodes ask.
func (n *Node) answerQuestions() {
	t := rpc.NewTable(n.here)
	n.questions = t
	n.leaders.Answer(t)
	n.space.Answer(t)
	n.hosting.Answer(t)
	n.operator.Answer(t)
	n.observer.Answer(t)
	n.transactions.Answer(t)
	n.shares.Answer(t)
	n.metaSync.Register(t)
	n.members.Answer(t)
}
