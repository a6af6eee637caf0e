package raft

import (
	"errors"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// ChunkSource serves chunk requests from a node's replica logs. It has no clock; its owner controls
// the send rate. Stream state may be discarded at any time, because the next request recreates it.
type ChunkSource struct {
	ChunkBytes uint64                             // as in Limits
	IsPaused   func(storage.ReplicaID) bool       // reports whether a requester must wait; may be nil
	streams    map[storage.ReplicaID]*chunkStream // keyed by requester
	queue      []storage.ReplicaID                // round-robin queue of streams with credit
}

// chunkStream is the progress of one replica's download.
type chunkStream struct {
	request ChunkRequest
	next    uint64 // next index to send
	seq     uint64 // sequence number of the next chunk
}

func (s *chunkStream) canSend() bool { return s.seq < s.request.Credit && s.next <= s.request.Upto }

// emptyChunk returns the stream's next chunk without its entries.
func (s *chunkStream) emptyChunk() *Chunk {
	return &Chunk{RaftGroup: s.request.RaftGroup, To: s.request.From, Stream: s.request.Stream, Seq: s.seq, First: s.next}
}

// continuesWith reports whether the stream can serve p from its current position.
func (s *chunkStream) continuesWith(p *ChunkRequest) bool {
	sameStream := s.request.Stream == p.Stream && s.request.To == p.To
	return sameStream && p.Seq <= s.seq && s.seq <= p.Credit
}

// maxStreams limits the number of tracked streams, including finished ones.
const maxStreams = 4096

// HandleRequest creates or updates the requester's stream and queues it if it has credit.
//
// A repeated request means that the requester has waited for a while. If chunks are outstanding,
// they are either queued or lost, so HandleRequest returns a chunk without entries. The caller must
// send it behind them. If it arrives first, the requester restarts the stream.
func (s *ChunkSource) HandleRequest(p *ChunkRequest) (position *Chunk) {
	stream := s.streams[p.From]
	queued := stream != nil && stream.canSend()

	// A request reports the receiver's position, which lags behind the chunks in flight. The stream
	// keeps its own position, or it would send those chunks twice.
	switch {
	case stream == nil || !stream.continuesWith(p):
		stream = &chunkStream{next: p.Next, seq: p.Seq}
		s.addStream(p.From, stream)
	case stream.seq > p.Seq && p.Credit == stream.request.Credit:
		position = stream.emptyChunk()
	}
	stream.request = *p

	if stream.canSend() && !queued {
		s.queue = append(s.queue, p.From)
	}
	return position
}

// addStream sets a requester's stream. At maxStreams, it first discards the finished streams or, if
// there are none, all streams.
func (s *ChunkSource) addStream(requester storage.ReplicaID, stream *chunkStream) {
	_, replaces := s.streams[requester]
	if !replaces && len(s.streams) >= maxStreams {
		maps.DeleteFunc(s.streams, func(_ storage.ReplicaID, old *chunkStream) bool {
			return old.next > old.request.Upto
		})
	}

	if s.streams == nil || (!replaces && len(s.streams) >= maxStreams) {
		s.streams = make(map[storage.ReplicaID]*chunkStream)
		s.queue = nil
	}
	s.streams[requester] = stream
}

// HasPending reports whether a chunk is ready to send. Paused streams retain their place in the
// queue.
func (s *ChunkSource) HasPending() bool {
	for i := 0; i < len(s.queue); {
		requester := s.queue[i]
		switch st := s.streams[requester]; {
		case st == nil || !st.canSend():
			s.queue = slices.Delete(s.queue, i, i+1) // the stream restarted without credit
		case s.isPaused(requester):
			i++
		default:
			s.moveToFront(i)
			return true
		}
	}
	return false
}

// Prefer moves the first unpaused stream of a Raft group that satisfies isUrgent to the front of
// the queue, and reports whether there is one.
func (s *ChunkSource) Prefer(isUrgent func(storage.RaftGroupID) bool) bool {
	for i, requester := range s.queue {
		st := s.streams[requester]
		if st != nil && st.canSend() && !s.isPaused(requester) && isUrgent(st.request.RaftGroup) {
			s.moveToFront(i)
			return true
		}
	}
	return false
}

func (s *ChunkSource) isPaused(requester storage.ReplicaID) bool {
	return s.IsPaused != nil && s.IsPaused(requester)
}

// moveToFront makes Next serve the stream at position i of the queue.
func (s *ChunkSource) moveToFront(i int) {
	requester := s.queue[i]
	copy(s.queue[1:], s.queue[:i])
	s.queue[0] = requester
}

// HasPaused reports whether paused streams remain. HasPending must have returned false.
func (s *ChunkSource) HasPaused() bool { return len(s.queue) > 0 }

// Next returns the next chunk in round-robin order and the size of its entry data. HasPending must
// have returned true. A read error affects only that stream, and the returned chunk is marked
// Unavailable.
func (s *ChunkSource) Next(logs Reader) (c *Chunk, bytes int, err error) {
	requester := s.queue[0]
	s.queue = s.queue[1:]
	stream := s.streams[requester]

	c = stream.emptyChunk()
	end := min(stream.request.Upto+1, stream.next+maxChunkEntries)
	c.Entries, err = logs.Entries(stream.request.To, stream.next, end, s.ChunkBytes)
	if err != nil {
		c.Unavailable = true
		delete(s.streams, requester)
		if errors.Is(err, storage.ErrOutOfRange) {
			err = nil // trimmed concurrently
		}
		return c, 0, err
	}

	stream.seq++
	stream.next += uint64(len(c.Entries))
	if stream.canSend() {
		s.queue = append(s.queue, requester)
	}
	return c, dataBytes(c.Entries), nil
}
