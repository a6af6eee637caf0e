package raft

import (
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// logDownload downloads a snapshot's log before the snapshot is stepped into etcd/raft. Until the
// download is durable, the replica responds and votes based only on its existing log. Entries are
// written to the next generation, so a download resumes after a restart.
//
// Only applied entries are downloaded, and they are identical on all replicas. A download can
// therefore continue with a different source or a later snapshot.
type logDownload struct {
	snapshot *raftpb.Message // nil if no download is active
	start    storage.Position
	target   storage.Position

	lastReceived  storage.Position // last accepted entry
	received      []*Chunk         // chunks received since the last Ready
	pendingWrites int              // chunks submitted but not yet durable
	maxChunkBytes int64            // entry data of the largest chunk so far; 0 before the first
	stream        uint64
	seq           uint64 // sequence number of the next chunk; continues across streams
	grantedCredit uint64 // credit in this stream's last request
	requestDue    bool   // send a request even without new credit

	windowBytes int64 // see SetDownloadWindow

	idleTicks int // ticks since the last chunk
	retries   int // retries since the last chunk
}

const (
	// These bound the window, which is the number of chunks requested but not yet durable.
	minWindowChunks = 2
	maxWindowChunks = 32
	// A chunk request is retried after chunkTimeoutTicks. After maxChunkRetries retries the
	// snapshot is abandoned, and the leader later sends a new snapshot.
	chunkTimeoutTicks = 20
	maxChunkRetries   = 8
)

// DownloadProgress returns the last received index and the snapshot index of the active log
// download. ok is false if no download is active.
func (r *Replica) DownloadProgress() (received, target uint64, ok bool) {
	return r.download.lastReceived.Index, r.download.target.Index, r.download.snapshot != nil
}

// SetDownloadWindow sets the bytes of a log download that may be requested but not yet durable. Two
// chunks are always allowed, and credit that was already granted remains valid.
func (r *Replica) SetDownloadWindow(bytes int64) { r.download.windowBytes = bytes }

// windowChunks converts the window to chunks. A chunk with one large entry exceeds Limits.ChunkBytes,
// so the estimate uses the received chunks.
func (d *logDownload) windowChunks() int {
	if d.maxChunkBytes == 0 {
		return minWindowChunks
	}

	return int(min(max(d.windowBytes/max(d.maxChunkBytes, DefaultChunkBytes), minWindowChunks), maxWindowChunks))
}

// handleSnapshot starts downloading the log for a MsgSnap. It steps the message immediately if the
// payload is complete or etcd/raft does not need the snapshot.
func (r *Replica) handleSnapshot(m *raftpb.Message) error {
	p, err := parsePayload(m.GetSnapshot().GetData())
	if err != nil {
		// Drop a snapshot in a newer format. The leader retries until this node is upgraded.
		return nil
	}
	if err := r.checkSnapshotDivergence(m); err != nil {
		return err
	}

	at := snapshotPosition(m)
	if p.isComplete(at.Index) || m.GetTerm() < r.term() || at.Index <= r.commit() || r.containsPosition(at) {
		return r.step(m)
	}

	r.download.startOrResume(m, at, p.start, r.state.Next)
	return r.maybeFinishDownload()
}

func snapshotPosition(m *raftpb.Message) storage.Position {
	return storage.Position{
		Index: m.GetSnapshot().GetMetadata().GetIndex(),
		Term:  m.GetSnapshot().GetMetadata().GetTerm(),
	}
}

// containsPosition reports whether the submitted log has an entry with p's index and term.
func (r *Replica) containsPosition(p storage.Position) bool {
	term, ok := r.termOf(p.Index)
	return ok && term == p.Term
}

// startOrResume starts or resumes the download for snapshot m. stored is the range already written
// to the next generation.
func (d *logDownload) startOrResume(m *raftpb.Message, at, start storage.Position, stored storage.LogRange) {
	same := d.snapshot != nil && d.snapshot.GetFrom() == m.GetFrom()
	switch {
	case same && at.Index < d.target.Index:
		return // delayed older snapshot
	case same && start == d.start && at == d.target:
		return // duplicate
	}

	d.snapshot = m
	d.start = start
	d.target = at
	if stored.Start.Index > start.Index || stored.Last.Index < start.Index || stored.Last.Index > at.Index ||
		stored == (storage.LogRange{}) {
		stored.Last, same = start, false // the stored range is unusable
	}

	d.requestDue = true
	d.idleTicks = 0
	d.retries = 0
	if !same || d.lastReceived != stored.Last {
		d.restartStream(stored.Last)
	}
}

// restartStream starts a new stream after the given position.
func (d *logDownload) restartStream(after storage.Position) {
	d.lastReceived, d.received = after, nil
	d.stream++
	d.grantedCredit = 0
	d.requestDue = true
	d.idleTicks = 0
}

// retry requests the missing entries again, or abandons the snapshot after maxChunkRetries.
func (d *logDownload) retry(stored storage.LogRange) {
	d.retries++
	if d.retries > maxChunkRetries {
		d.snapshot, d.received = nil, nil
		return
	}

	if stored.Last.Index > d.start.Index && stored.Start.Index <= d.start.Index && stored.Last.Index <= d.target.Index {
		d.restartStream(stored.Last)
	} else {
		d.restartStream(d.start)
	}
}

// continuesWith reports whether c is the next chunk, regardless of its stream. If a retry
// invalidated the chunks in flight, a latency above chunkTimeoutTicks would prevent all progress.
func (d *logDownload) continuesWith(c *Chunk) bool {
	return !c.Unavailable && c.Seq == d.seq && c.First == d.lastReceived.Index+1 &&
		d.lastReceived.Index+uint64(len(c.Entries)) <= d.target.Index
}

// ReceiveChunk accepts a chunk of the active download and ignores stale chunks. It returns
// storage.ErrCorrupt if the entries are inconsistent with the snapshot.
func (r *Replica) ReceiveChunk(c *Chunk) error {
	p := &r.download
	switch {
	case p.snapshot == nil || c.Seq < p.seq || c.Stream != p.stream && !p.continuesWith(c):
		return nil
	case c.Unavailable:
		p.snapshot, p.received = nil, nil
		return nil
	case c.Seq > p.seq || c.First != p.lastReceived.Index+1:
		p.retry(r.state.Next) // a chunk was lost, or c predates a restart
		return nil
	}

	last, bytes := p.lastReceived, int64(0)
	for _, e := range c.Entries {
		bytes += int64(len(e.Data))
		if e.GetIndex() > p.target.Index || e.GetTerm() < last.Term {
			return fmt.Errorf(
				"raft: %w: downloaded entry %d at term %d is not between previous entry %v and snapshot %v",
				storage.ErrCorrupt, e.GetIndex(), e.GetTerm(), last, p.target)
		}
		last = storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}
	}

	if last.Index == p.target.Index && last != p.target {
		return fmt.Errorf("raft: %w: downloaded log ends at %v, expected snapshot position %v",
			storage.ErrCorrupt, last, p.target)
	}

	p.received = append(p.received, c)
	p.lastReceived = last
	p.maxChunkBytes = max(p.maxChunkBytes, bytes)
	p.idleTicks = 0
	p.retries = 0
	p.seq++
	return nil
}

// tickDownload retries a stalled download and cancels an obsolete download.
func (r *Replica) tickDownload() {
	p := &r.download
	if p.snapshot == nil {
		return
	}
	if p.target.Index <= r.commit() {
		p.snapshot, p.received = nil, nil // caught up by normal replication
		return
	}

	if p.pendingWrites > 0 {
		return // waiting for the local disk
	}

	p.idleTicks++
	if p.idleTicks >= chunkTimeoutTicks {
		if r.isThrottled(r.id) {
			p.retries = 0
		}
		p.retry(r.state.Next)
	}
}

func (r *Replica) isThrottled(id storage.ReplicaID) bool {
	return r.throttled != nil && r.throttled(id)
}

// advanceDownload submits writes for the received chunks and requests more chunks.
func (r *Replica) advanceDownload(fx *Effects) {
	p := &r.download
	for _, c := range p.received {
		last := c.Entries[len(c.Entries)-1]
		start := r.state.Next.Start
		if c.First == p.start.Index+1 {
			start = p.start
		}
		r.state.Next = storage.LogRange{
			Start: start, Last: storage.Position{Index: last.GetIndex(), Term: last.GetTerm()},
		}

		p.pendingWrites++
		r.submitWrite(pendingWrite{isChunk: true, start: r.state.Start, chunkEntries: c.Entries}, fx)
	}
	p.received = nil

	if p.snapshot == nil || p.lastReceived.Index >= p.target.Index {
		return
	}

	credit := p.seq + uint64(max(0, p.windowChunks()-p.pendingWrites))
	if credit <= p.grantedCredit && !p.requestDue {
		return
	}

	p.grantedCredit, p.requestDue = max(credit, p.grantedCredit), false
	fx.ChunkRequests = append(fx.ChunkRequests, &ChunkRequest{
		RaftGroup: r.state.RaftGroup, From: r.id, To: storage.ReplicaID(p.snapshot.GetFrom()),
		Stream: p.stream, Seq: p.seq, Next: p.lastReceived.Index + 1, Upto: p.target.Index, Credit: p.grantedCredit,
	})
}

// maybeFinishDownload steps the snapshot once its entire log is durable.
func (r *Replica) maybeFinishDownload() error {
	p := &r.download
	if p.snapshot == nil || p.pendingWrites > 0 || len(p.received) > 0 || p.lastReceived != p.target ||
		r.state.Next.Last != p.target {
		return nil
	}

	m := p.snapshot
	p.snapshot = nil
	return r.step(m)
}
