package replicamgr

import (
	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// logSource is the actor that gives the logs of this node's replicas to those elsewhere that pull
// them, no faster than its rate.
type logSource struct {
	hosting *Hosting
	address actors.Address // its own
	source  raft.ChunkSource
	nodes   map[storage.ReplicaID]metadata.NodeID // where those are that pull
	rate    nodectx.RateLimiter
	waiting bool // for the rate
}

// pulled is a Pull that came from a node.
type pulled struct {
	from metadata.NodeID
	pull *raft.ChunkRequest
}

// goOn tells the logSource that it may send again.
type goOn struct{}

func (hs *Hosting) openSource() error {
	l := &logSource{hosting: hs, source: raft.ChunkSource{ChunkBytes: hs.Replica.Limits.ChunkBytes}, nodes: make(map[storage.ReplicaID]metadata.NodeID)}
	if l.source.ChunkBytes == 0 {
		l.source.ChunkBytes = raft.DefaultChunkBytes
	}
	l.rate.BytesPerSecond = hs.LogBytes
	if l.rate.BytesPerSecond == 0 {
		l.rate.BytesPerSecond = defaultLendBytes
	}
	address, err := hs.Host.Spawn("log-source", l)
	if err != nil {
		return err
	}
	l.address, hs.source = address, address
	return nil
}

// Pulled takes a Pull of another node. One whose disk is full would drop what it asks for.
func (hs *Hosting) Pulled(from metadata.NodeID, p *raft.ChunkRequest) {
	if hs.Space.IsPeerFull(from) {
		return
	}
	if ref := hs.replicas.Get(p.RaftGroup); ref != nil && ref.Replica == p.To {
		ref.Send(&replica.PinLog{To: p.From, Next: p.Next})
	}
	hs.source.Send(&pulled{from, p})
}

// Chunk takes a piece of a log that a replica here pulls, which asks again for one that is dropped.
func (hs *Hosting) Chunk(c *raft.Chunk) {
	if !c.Unavailable && hs.noRoom() {
		return
	}
	if ref := hs.replicas.Get(c.RaftGroup); ref != nil && ref.Replica == c.To {
		ref.Send(&replica.ChunkReceived{Chunk: c})
	}
}

// HandleBatch implements actors.Actor.
func (l *logSource) HandleBatch(messages []any) {
	for _, m := range messages {
		switch m := m.(type) {
		case *pulled:
			l.nodes[m.pull.From] = m.from
			l.source.HandleRequest(m.pull)
		case *goOn:
			l.waiting = false
		}
	}
	for !l.waiting && l.source.HasPending() {
		if wait := l.rate.Delay(l.hosting.here.Now()); wait > 0 {
			l.waiting = true
			l.hosting.here.After(wait, func() { l.address.Send(&goOn{}) })
			return
		}
		l.give()
	}
}

// give sends the next chunk. One that is lost on its way, or that the link has no room for, is
// asked for again.
func (l *logSource) give() {
	c, bytes, err := l.source.Next(l.hosting.Store())
	l.rate.Consume(bytes)
	if err != nil {
		l.hosting.here.Log.Error("the log of a replica here cannot be given to another", "shard", c.RaftGroup, "error", err)
	}
	if ref := l.hosting.replicas.Get(c.RaftGroup); c.Unavailable && ref != nil {
		ref.Send(&replica.SnapshotFailed{To: c.To})
	}
	l.hosting.here.Transport.SendChunk(l.nodes[c.To], c)
}

// Stopped implements actors.Actor.
func (l *logSource) Stopped() {}

// defaultLendBytes is how much of its logs a node gives away in a second: a part of what a disk and
// a network of today can do, so that clients hardly notice.
const defaultLendBytes = 64 << 20
