package raft

import (
	"errors"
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

// continuesWith reports whether the stream can serve p from its current position.
func (s *chunkStream) continuesWith(p *ChunkRequest) bool {
	sameStream := s.request.Stream == p.Stream && s.request.To == p.To
	return sameStream && p.Seq <= s.seq && s.seq <= p.Credit
}

// maxStreams limits the number of tracked streams. At the limit, all are discarded and recreated on
// demand.
const maxStreams = 1024

// HandleRequest creates or updates the requester's stream and queues it if it has credit.
func (s *ChunkSource) HandleRequest(p *ChunkRequest) {
	if s.streams == nil || len(s.streams) >= maxStreams {
		s.streams = make(map[storage.ReplicaID]*chunkStream)
		s.queue = nil
	}

	stream := s.streams[p.From]
	queued := stream != nil && stream.canSend()

	// A request that only adds credit reports the receiver's position, which lags behind the chunks
	// in flight. The stream keeps its own position, or it would send those chunks twice.
	if stream == nil || !stream.continuesWith(p) {
		stream = &chunkStream{next: p.Next, seq: p.Seq}
		s.streams[p.From] = stream
	}
	stream.request = *p

	if stream.canSend() && !queued {
		s.queue = append(s.queue, p.From)
	}
}

// HasPending reports whether a chunk is ready to send. Paused streams retain their place in the
// queue.
func (s *ChunkSource) HasPending() bool {
	for i := 0; i < len(s.queue); {
		requester := s.queue[i]
		switch st := s.streams[requester]; {
		case st == nil || !st.canSend():
			s.queue = slices.Delete(s.queue, i, i+1) // the stream restarted without credit
		case s.IsPaused != nil && s.IsPaused(requester):
			i++
		default:
			// Move the requester ahead of the paused streams, because Next serves the front of the
			// queue.
			copy(s.queue[1:], s.queue[:i])
			s.queue[0] = requester
			return true
		}
	}
	return false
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

	c = &Chunk{
		RaftGroup: stream.request.RaftGroup,
		To:        requester,
		Stream:    stream.request.Stream,
		Seq:       stream.seq,
		First:     stream.next,
	}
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

	for _, e := range c.Entries {
		bytes += len(e.Data)
	}

	stream.seq++
	stream.next += uint64(len(c.Entries))
	if stream.canSend() {
		s.queue = append(s.queue, requester)
	}
	return c, bytes, nil
}
