package replicamgr

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/internal/ratelimit"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// logSource is the actor that sends rate-limited log chunks to rebuilding and damaged replicas on
// other nodes. Like a leader with a lagging follower, it reads data only when it holds a permit of
// the link (ADR 37).
type logSource struct {
	mgr       *Manager
	address   actors.Address // this actor's address
	peers     []*chunkPeer   // in order of their first request
	rate      ratelimit.Limiter
	throttled bool      // a resumeSending timer is pending
	throttle  *throttle // limits individual transfers, in addition to rate
	polling   bool      // a pollThrottle timer is pending
}

// chunkPeer holds the downloads of one peer. They take turns with one permit.
type chunkPeer struct {
	node   metadata.NodeID
	source raft.ChunkSource
	permit *transport.Permit // requested and not yet used; may be nil
	// repairs holds the latest repair request of each replica. Readers wait for them, so they precede
	// the downloads, and are exempt from the throttles.
	repairs []*raft.ChunkRequest
}

func (p *chunkPeer) hasPending() bool { return len(p.repairs) > 0 || p.source.HasPending() }

// addRepair queues a repair request. At the limit, it drops the oldest, which has timed out.
func (p *chunkPeer) addRepair(request *raft.ChunkRequest) {
	p.repairs = slices.DeleteFunc(p.repairs, func(old *raft.ChunkRequest) bool { return old.From == request.From })
	p.repairs = append(p.repairs[max(0, len(p.repairs)+1-maxRepairRequests):], request)
}

// peerChunkRequest is a chunk request and the node that sent it.
type peerChunkRequest struct {
	from    metadata.NodeID
	request *raft.ChunkRequest
}

// chunkPermitGranted notifies the logSource that a peer's link has capacity for chunks.
type chunkPermitGranted struct{ peer *chunkPeer }

// resumeSending notifies the logSource that its rate limit delay has elapsed.
type resumeSending struct{}

// pollThrottle makes the logSource recheck its paused transfers, whose rates can change at any
// time.
type pollThrottle struct{}

// throttlePollInterval is shorter than the burst of a ratelimit.Limiter, so polling costs no
// throughput.
const throttlePollInterval = 50 * time.Millisecond

func (mgr *Manager) startLogSource(t *throttle) error {
	l := &logSource{mgr: mgr, throttle: t}
	l.rate.SetRate(float64(cmp.Or(mgr.RebuildBytesPerSecond, DefaultRebuildBytesPerSecond)))

	address, err := mgr.Host.Spawn("log-source", l)
	if err != nil {
		return err
	}
	l.address = address
	mgr.source = address
	return nil
}

// HandleChunkRequest pins the requested log and queues the request. It ignores the downloads of a
// peer with a full disk, which would drop the chunks.
func (mgr *Manager) HandleChunkRequest(from metadata.NodeID, p *raft.ChunkRequest) {
	if mgr.Space.IsPeerFull(from) && !p.IsRepair() {
		return
	}

	if ref := mgr.replicas.Get(p.RaftGroup); ref != nil && ref.Replica == p.To && !p.IsRepair() {
		ref.Send(&replica.PinLog{To: p.From, Next: p.Next})
	}
	mgr.source.Send(&peerChunkRequest{from: from, request: p})
}

// HandleChunk delivers a log chunk to the local replica or its repair. The replica detects a
// dropped chunk as a gap.
func (mgr *Manager) HandleChunk(c *raft.Chunk) {
	if c.IsRepair() {
		mgr.repairs.putChunk(c)
		return
	}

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
			if m.request.IsRepair() {
				l.peer(m.from).addRepair(m.request)
			} else if position := l.peer(m.from).source.HandleRequest(m.request); position != nil {
				l.mgr.nodeCtx.Transport.SendChunk(m.from, position)
			}
		case *chunkPermitGranted:
			l.usePermit(m.peer)
		case *resumeSending:
			l.throttled = false
		case *pollThrottle:
			l.polling = false
		}
	}

	for _, p := range l.peers {
		l.requestPermit(p)
	}
}

// peer returns a node's download state, and creates it if necessary.
func (l *logSource) peer(node metadata.NodeID) *chunkPeer {
	if i := slices.IndexFunc(l.peers, func(p *chunkPeer) bool { return p.node == node }); i >= 0 {
		return l.peers[i]
	}

	p := &chunkPeer{node: node, source: raft.ChunkSource{
		ChunkBytes: cmp.Or(l.mgr.Replica.Limits.ChunkBytes, raft.DefaultChunkBytes),
		IsPaused:   func(to storage.ReplicaID) bool { return l.throttle.delay(to) > 0 },
	}}
	l.peers = append(l.peers, p)
	return p
}

// requestPermit requests a send permit if a chunk is due, or else schedules the next attempt.
func (l *logSource) requestPermit(p *chunkPeer) {
	if !p.hasPending() {
		if p.source.HasPaused() && !l.polling {
			l.polling = true
			l.mgr.nodeCtx.After(throttlePollInterval, func() { l.address.Send(&pollThrottle{}) })
		}
		return
	}

	urgent := len(p.repairs) > 0 || p.source.Prefer(links{l.mgr}.IsUrgent)
	if p.permit != nil {
		if urgent {
			p.permit.Expedite()
		}
		return
	}

	if wait := l.rate.Delay(l.mgr.nodeCtx.Now()); wait > 0 && !l.throttled {
		l.throttled = true
		l.mgr.nodeCtx.After(wait, func() { l.address.Send(&resumeSending{}) })
	}
	if !l.throttled {
		p.permit = l.mgr.nodeCtx.Transport.Window(p.node).RequestPermit(0, urgent, func(*transport.Permit) {
			l.address.Send(&chunkPermitGranted{peer: p})
		})
	}
}

// usePermit sends the chunks that a peer's permit allows. The first is exempt from the node's rate,
// because the peer that is served first would otherwise use all of it.
func (l *logSource) usePermit(p *chunkPeer) {
	for remaining := p.permit.Bytes(); remaining > 0 && p.hasPending(); {
		remaining -= int64(l.sendNextChunk(p))
		if l.rate.Delay(l.mgr.nodeCtx.Now()) > 0 {
			break
		}
	}

	p.permit.Release()
	p.permit = nil
}

// copyReader reads logs in the Copy I/O class. Waiting delays only other copies, because the logSource
// has no other work.
type copyReader struct{ store storage.Store }

// Entries implements raft.Reader.
func (c copyReader) Entries(r storage.ReplicaID, lo, hi, maxBytes uint64) ([]*raftpb.Entry, error) {
	return storage.ReadEntries(c.store, r, lo, hi, maxBytes, storage.ReadOptions{Class: iosched.Copy})
}

// sendNextChunk reads and sends one chunk, and returns the size of its entry data.
func (l *logSource) sendNextChunk(p *chunkPeer) int {
	if len(p.repairs) > 0 {
		return l.sendRepairChunk(p)
	}

	p.source.Prefer(links{l.mgr}.IsUrgent)
	c, bytes, err := p.source.Next(copyReader{store: l.mgr.Store()})
	l.rate.Reserve(l.mgr.nodeCtx.Now(), bytes)
	l.throttle.Charge(c.To, bytes)

	// During a repair, the download resumes with the leader's next offer.
	if err != nil && !storage.IsRepairPending(err) {
		l.mgr.nodeCtx.Log.Error("failed to read log chunk for a rebuilding replica",
			"partition", l.mgr.nodeCtx.RaftGroupName(c.RaftGroup),
			"raft_group", c.RaftGroup, "error", err)
	}

	l.mgr.nodeCtx.Transport.SendChunk(p.node, c)
	return bytes
}

// sendRepairChunk is like sendNextChunk for the oldest repair request.
func (l *logSource) sendRepairChunk(p *chunkPeer) (bytes int) {
	c := l.mgr.readForRepair(p.repairs[0], p.source.ChunkBytes)
	p.repairs = p.repairs[1:]
	for _, e := range c.Entries {
		bytes += len(e.Data)
	}

	l.rate.Reserve(l.mgr.nodeCtx.Now(), bytes)
	l.mgr.nodeCtx.Transport.SendChunk(p.node, c)
	return bytes
}

// Stopped implements actors.Actor.
func (l *logSource) Stopped() {}

// DefaultRebuildBytesPerSecond is the default chunk rate limit. It is a fraction of typical disk
// and network bandwidth, to limit the impact on clients.
const DefaultRebuildBytesPerSecond = 64 << 20
