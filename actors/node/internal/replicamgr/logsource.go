package replicamgr

import (
	"cmp"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// logSource is the actor that sends rate-limited log chunks to rebuilding replicas on other nodes.
type logSource struct {
	mgr       *Manager
	address   actors.Address // this actor's address
	source    raft.ChunkSource
	nodes     map[storage.ReplicaID]metadata.NodeID // node of each requesting replica
	rate      ratelimit.Limiter
	throttled bool      // a resumeSending timer is pending
	throttle  *throttle // limits individual transfers, in addition to rate
	polling   bool      // a pollThrottle timer is pending
}

// peerChunkRequest is a chunk request and the node that sent it.
type peerChunkRequest struct {
	from    metadata.NodeID
	request *raft.ChunkRequest
}

// resumeSending notifies the logSource that its rate limit delay has elapsed.
type resumeSending struct{}

// pollThrottle makes the logSource recheck its paused transfers, whose rates can change at any
// time.
type pollThrottle struct{}

// throttlePollInterval is shorter than the burst of a ratelimit.Limiter, so polling costs no
// throughput.
const throttlePollInterval = 50 * time.Millisecond

func (mgr *Manager) startLogSource(t *throttle) error {
	l := &logSource{
		throttle: t,
		mgr:      mgr,
		source:   raft.ChunkSource{ChunkBytes: mgr.Replica.Limits.ChunkBytes},
		nodes:    make(map[storage.ReplicaID]metadata.NodeID),
	}
	l.source.IsPaused = func(to storage.ReplicaID) bool { return t.delay(to) > 0 }
	if l.source.ChunkBytes == 0 {
		l.source.ChunkBytes = raft.DefaultChunkBytes
	}
	l.rate.SetRate(float64(cmp.Or(mgr.RebuildBytesPerSecond, DefaultRebuildBytesPerSecond)))

	address, err := mgr.Host.Spawn("log-source", l)
	if err != nil {
		return err
	}
	l.address = address
	mgr.source = address
	return nil
}

// HandleChunkRequest pins the requested log and queues the request. It ignores a peer with a full
// disk, which would drop the chunks.
func (mgr *Manager) HandleChunkRequest(from metadata.NodeID, p *raft.ChunkRequest) {
	if mgr.Space.IsPeerFull(from) {
		return
	}

	if ref := mgr.replicas.Get(p.RaftGroup); ref != nil && ref.Replica == p.To {
		ref.Send(&replica.PinLog{To: p.From, Next: p.Next})
	}
	mgr.source.Send(&peerChunkRequest{from: from, request: p})
}

// HandleChunk delivers a log chunk to the local replica. The replica requests dropped chunks again.
func (mgr *Manager) HandleChunk(c *raft.Chunk) {
	if !c.Unavailable && mgr.shouldDropAppends() {
		return
	}
	if ref := mgr.replicas.Get(c.RaftGroup); ref != nil && ref.Replica == c.To {
		ref.Send(&replica.ChunkReceived{Chunk: c})
	}
}

// HandleBatch implements actors.Actor.
func (l *logSource) HandleBatch(messages []any) {
	for _, m := range messages {
		switch m := m.(type) {
		case *peerChunkRequest:
			l.nodes[m.request.From] = m.from
			l.source.HandleRequest(m.request)
		case *resumeSending:
			l.throttled = false
		case *pollThrottle:
			l.polling = false
		}
	}

	for !l.throttled && l.source.HasPending() {
		if wait := l.rate.Delay(l.mgr.nodeCtx.Now()); wait > 0 {
			l.throttled = true
			l.mgr.nodeCtx.After(wait, func() { l.address.Send(&resumeSending{}) })
			return
		}
		l.sendNextChunk()
	}

	if !l.throttled && !l.polling && l.source.HasPaused() {
		l.polling = true
		l.mgr.nodeCtx.After(throttlePollInterval, func() { l.address.Send(&pollThrottle{}) })
	}
}

// copyReader reads logs in the Copy I/O class. Waiting delays only other copies, because the logSource
// has no other work.
type copyReader struct{ store storage.Store }

// Entries implements raft.Reader.
func (c copyReader) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return storage.ReadEntries(c.store, r, lo, hi, maxBytes, storage.ReadOptions{Class: iosched.Copy})
}

// sendNextChunk reads and sends one chunk. If it is lost or exceeds the send window, the receiver
// requests it again.
func (l *logSource) sendNextChunk() {
	c, bytes, err := l.source.Next(copyReader{store: l.mgr.Store()})
	l.rate.Reserve(l.mgr.nodeCtx.Now(), bytes)
	l.throttle.Charge(c.To, bytes)

	if err != nil {
		l.mgr.nodeCtx.Log.Error("failed to read log chunk for a rebuilding replica",
			"partition", l.mgr.nodeCtx.RaftGroupName(c.RaftGroup),
			"raft_group", c.RaftGroup, "error", err)
	}

	if ref := l.mgr.replicas.Get(c.RaftGroup); c.Unavailable && ref != nil {
		ref.Send(&replica.SnapshotFailed{To: c.To})
	}
	l.mgr.nodeCtx.Transport.SendChunk(l.nodes[c.To], c)
}

// Stopped implements actors.Actor.
func (l *logSource) Stopped() {}

// DefaultRebuildBytesPerSecond is the default chunk rate limit. It is a fraction of typical disk
// and network bandwidth, to limit the impact on clients.
const DefaultRebuildBytesPerSecond = 64 << 20
