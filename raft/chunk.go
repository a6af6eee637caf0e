package raft

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// Chunk is a range of log entries sent in response to a ChunkRequest.
type Chunk struct {
	RaftGroup   storage.RaftGroupID
	To          storage.ReplicaID // requesting replica
	Stream      uint64            // stream ID from the request
	Seq         uint64            // sequence number within the stream
	Unavailable bool              // the source cannot serve the requested range
	First       uint64            // index of the first entry
	// Entries are consecutive. The slice is non-empty unless Unavailable is set.
	Entries []*raftpb.Entry
}

// ChunkRequest requests a log range as a stream of chunks with credit-based flow control. Requests
// may be lost and are retried.
type ChunkRequest struct {
	RaftGroup storage.RaftGroupID
	From      storage.ReplicaID // requesting replica
	To        storage.ReplicaID // source replica
	Stream    uint64            // incremented on every stream restart
	Seq       uint64            // sequence number of the chunk starting at Next
	Next      uint64            // first index not yet received
	Upto      uint64            // last requested index, inclusive
	Credit    uint64            // the source may send chunks with Seq < Credit
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const (
	chunkRequestSize = 64
	chunkHeaderSize  = 37

	// maxChunkEntries limits the entries per chunk so that a chunk always fits in one
	// storage.Append.
	maxChunkEntries = 2000
)

// Encode returns the legacy encoding for peers without snapshot actors (ADR 68): all eight fields
// as big-endian integers.
func (p *ChunkRequest) Encode() []byte {
	b := make([]byte, 0, chunkRequestSize)
	for _, v := range []uint64{
		uint64(p.RaftGroup), uint64(p.From), uint64(p.To), p.Stream, p.Seq, p.Next, p.Upto, p.Credit,
	} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return b
}

// ParseChunkRequest decodes the output of ChunkRequest.Encode.
func ParseChunkRequest(b []byte) (*ChunkRequest, error) {
	if len(b) != chunkRequestSize {
		return nil, errUnknownFormat
	}
	v := func(i int) uint64 { return binary.BigEndian.Uint64(b[8*i:]) }
	return &ChunkRequest{
		RaftGroup: storage.RaftGroupID(v(0)), From: storage.ReplicaID(v(1)), To: storage.ReplicaID(v(2)),
		Stream: v(3), Seq: v(4), Next: v(5), Upto: v(6), Credit: v(7),
	}, nil
}

// Encode returns the legacy encoding for peers without snapshot actors (ADR 68).
//
//	0         4         12     20         28    36     37        45
//	+---------+---------+------+----------+-----+------+---------+---------+
//	| crc32c  | group   | to   | stream   | seq | gone | first   | entries |
//	| :4      | :8      | :8   | :8       | :8  | :1   | :8      |         |
//	+---------+---------+------+----------+-----+------+---------+---------+
func (c *Chunk) Encode() []byte {
	b := make([]byte, 4, chunkHeaderSize+8+entriesSize(c.Entries))
	for _, v := range []uint64{uint64(c.RaftGroup), uint64(c.To), c.Stream, c.Seq} {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	b = append(b, 0)
	if c.Unavailable {
		b[36] = 1
	}
	b = binary.BigEndian.AppendUint64(b, c.First)
	b = appendEntries(b, c.Entries)
	binary.BigEndian.PutUint32(b, crc32.Checksum(b[4:], castagnoli))
	return b
}

// ParseChunk decodes the output of Chunk.Encode and verifies its checksum. The entries alias b.
func ParseChunk(b []byte) (*Chunk, error) {
	if len(b) < chunkHeaderSize+8 {
		return nil, errUnknownFormat
	}
	if crc32.Checksum(b[4:], castagnoli) != binary.BigEndian.Uint32(b) {
		return nil, fmt.Errorf("%w: checksum mismatch in snapshot chunk of %d bytes", storage.ErrCorrupt, len(b))
	}
	v := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	c := &Chunk{
		RaftGroup:   storage.RaftGroupID(v(4)),
		To:          storage.ReplicaID(v(12)),
		Stream:      v(20),
		Seq:         v(28),
		Unavailable: b[36] != 0,
		First:       v(37),
	}
	var err error
	c.Entries, err = parseEntries(b[45:], c.First)
	if err == nil && len(c.Entries) == 0 && !c.Unavailable {
		return nil, errors.New("raft: snapshot chunk contains no entries")
	}
	return c, err
}
