package raft

import (
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// logDownload downloads a snapshot's log before the snapshot is stepped into etcd/raft (ADR 4).
//
// Raft sends a snapshot as one message and discards the entries that precede it, but a partition's
// log is its data and can have any size. A MsgSnap is therefore only an offer. The follower
// requests the entries in chunks, and writes them to the next generation of its log, so a download
// resumes after a restart. Until the download is durable, the replica responds and votes based only
// on its existing log.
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

	idleTicks int // ticks since the last chunk or poll
}

const (
	// These bound the window, which is the number of chunks requested but not yet durable.
	minWindowChunks = 2
	maxWindowChunks = 32
	// chunkPollTicks is the idle time after which a download repeats its request. That replaces a
	// lost request and reveals lost chunks, but never makes the source send a chunk again.
	chunkPollTicks = 20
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

	chunkBytes := max(d.maxChunkBytes, DefaultChunkBytes)
	chunks := d.windowBytes / chunkBytes
	return int(min(max(chunks, minWindowChunks), maxWindowChunks))
}

// handleSnapshot starts downloading the log for a MsgSnap. It steps the message immediately if the
// payload is complete or etcd/raft does not need the snapshot.
func (r *Replica) handleSnapshot(m *raftpb.Message) error {
	p, err := parsePayload(m.GetSnapshot().GetData())
	if errors.Is(err, storage.ErrUpgradeRequired) {
		return err
	}
	if err != nil {
		return nil // The leader sends the snapshot again.
	}
	if err := r.checkSnapshotDivergence(m); err != nil {
		return err
	}

	// etcd/raft ignores a stale snapshot. If the log already has the snapshot's last entry, it only
	// advances the commit index. Neither case replaces the log.
	at := snapshotPosition(m)
	isStale := m.GetTerm() < r.term() || at.Index <= r.commit()
	if p.isComplete(at.Index) || isStale || r.containsPosition(at) {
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
	sameSource := d.snapshot != nil && d.snapshot.GetFrom() == m.GetFrom()
	switch {
	case sameSource && at.Index < d.target.Index:
		return // delayed older snapshot
	case sameSource && start == d.start && at == d.target:
		return // duplicate
	}

	d.snapshot = m
	d.start = start
	d.target = at

	// The stored range can be left over from another snapshot. It is usable only if it joins the
	// new log start without a gap, and does not extend beyond this snapshot.
	coversStart := stored.Start.Index <= start.Index && start.Index <= stored.Last.Index
	canResume := stored != (storage.LogRange{}) && coversStart && stored.Last.Index <= at.Index
	resumeAfter := start
	if canResume {
		resumeAfter = stored.Last
	}

	d.requestDue = true
	d.idleTicks = 0

	// If the source merely offers a later snapshot, the stream continues, so that it does not send
	// the chunks in flight again.
	if !sameSource || !canResume || d.lastReceived != resumeAfter {
		d.restartStream(resumeAfter)
	}
}

// cancel ends the download without a result.
func (d *logDownload) cancel() {
	d.snapshot = nil
	d.received = nil
}

// cancelSupersededDownload cancels the download if a later leader's append continues the existing
// log. That leader sends the entries itself, and the former leader would otherwise continue to send
// the same data until the appends have reached the snapshot.
func (r *Replica) cancelSupersededDownload(m *raftpb.Message) {
	d := &r.download
	if d.snapshot == nil || m.GetTerm() <= d.snapshot.GetTerm() {
		return
	}

	if r.containsPosition(storage.Position{Index: m.GetIndex(), Term: m.GetLogTerm()}) {
		d.cancel()
	}
}

// restartStream starts a new stream after the given position.
func (d *logDownload) restartStream(after storage.Position) {
	d.lastReceived = after
	d.received = nil
	d.stream++
	d.grantedCredit = 0
	d.requestDue = true
	d.idleTicks = 0
}

// retry requests the entries after the stored range again.
func (d *logDownload) retry(stored storage.LogRange) {
	hasProgress := stored.Start.Index <= d.start.Index && d.start.Index < stored.Last.Index
	if hasProgress && stored.Last.Index <= d.target.Index {
		d.restartStream(stored.Last)
	} else {
		d.restartStream(d.start)
	}
}

// ReceiveChunk accepts a chunk of the active download and ignores stale chunks. It returns
// storage.ErrCorrupt if the entries are inconsistent with the snapshot.
func (r *Replica) ReceiveChunk(c *Chunk) error {
	d := &r.download
	switch {
	case d.snapshot == nil || c.Stream != d.stream || c.Seq < d.seq:
		return nil
	case c.Unavailable:
		d.cancel()
		return nil
	case c.Seq > d.seq || c.First != d.lastReceived.Index+1:
		d.retry(r.state.Next) // a chunk was lost, or c predates a restart
		return nil
	case len(c.Entries) == 0:
		return nil // the response to a poll; nothing is missing
	}

	last := d.lastReceived
	var bytes int64
	for _, e := range c.Entries {
		bytes += int64(len(e.Data))
		if e.GetIndex() > d.target.Index || e.GetTerm() < last.Term {
			return fmt.Errorf(
				"raft: %w: downloaded entry %d at term %d is not between previous entry %v and snapshot %v",
				storage.ErrCorrupt, e.GetIndex(), e.GetTerm(), last, d.target)
		}
		last = storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}
	}

	if last.Index == d.target.Index && last != d.target {
		return fmt.Errorf("raft: %w: downloaded log ends at %v, expected snapshot position %v",
			storage.ErrCorrupt, last, d.target)
	}

	d.received = append(d.received, c)
	d.lastReceived = last
	d.maxChunkBytes = max(d.maxChunkBytes, bytes)
	d.idleTicks = 0
	d.seq++
	return nil
}

// tickDownload polls an idle download's source and cancels an obsolete download.
func (r *Replica) tickDownload() {
	d := &r.download
	if d.snapshot == nil {
		return
	}
	if d.target.Index <= r.commit() {
		d.cancel() // caught up by normal replication
		return
	}

	if d.pendingWrites > 0 {
		return // waiting for the local disk
	}

	d.idleTicks++
	if d.idleTicks >= chunkPollTicks {
		d.idleTicks = 0
		d.requestDue = true
	}
}

// advanceDownload submits writes for the received chunks and requests more chunks.
func (r *Replica) advanceDownload(fx *Effects) {
	d := &r.download
	for _, c := range d.received {
		last := c.Entries[len(c.Entries)-1]

		// The first chunk replaces any range that an abandoned download left in the next
		// generation. Later chunks extend the range.
		start := r.state.Next.Start
		if c.First == d.start.Index+1 {
			start = d.start
		}
		r.state.Next = storage.LogRange{
			Start: start, Last: storage.Position{Index: last.GetIndex(), Term: last.GetTerm()},
		}

		d.pendingWrites++
		r.submitWrite(pendingWrite{isChunk: true, start: r.state.Start, chunkEntries: c.Entries}, fx)
	}
	d.received = nil

	if d.snapshot == nil || d.lastReceived.Index >= d.target.Index {
		return
	}

	// Chunks that wait for the disk count against the window. A slow disk therefore slows the
	// source instead of accumulating chunks in memory.
	credit := d.seq + uint64(max(0, d.windowChunks()-d.pendingWrites))
	if credit <= d.grantedCredit && !d.requestDue {
		return
	}

	d.grantedCredit = max(credit, d.grantedCredit)
	d.requestDue = false
	fx.ChunkRequests = append(fx.ChunkRequests, &ChunkRequest{
		RaftGroup: r.state.RaftGroup,
		From:      r.id,
		To:        storage.ReplicaID(d.snapshot.GetFrom()),
		Stream:    d.stream,
		Seq:       d.seq,
		Next:      d.lastReceived.Index + 1,
		Upto:      d.target.Index,
		Credit:    d.grantedCredit,
	})
}

// maybeFinishDownload steps the snapshot once its entire log is durable.
func (r *Replica) maybeFinishDownload() error {
	d := &r.download
	if d.snapshot == nil {
		return nil
	}

	allReceived := d.lastReceived == d.target
	allDurable := d.pendingWrites == 0 && len(d.received) == 0 && r.state.Next.Last == d.target
	if !allReceived || !allDurable {
		return nil
	}

	m := d.snapshot
	d.snapshot = nil
	return r.step(m)
}
