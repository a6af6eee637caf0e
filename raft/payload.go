package raft

import (
	"encoding/binary"
	"errors"
	"fmt"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// snapshotPayload is the data of a Raft snapshot: the state machine state, the log start and,
// if it fits in one chunk, the log. Larger logs are downloaded separately (see logDownload).
//
//	0         1             9            17                21
//	+---------+-------------+------------+-----------------+---------+---------+
//	| version | start       | start      | machine bytes:4 | machine | entries |
//	| :1      | index:8     | term:8     |                 |         |         |
//	+---------+-------------+------------+-----------------+---------+---------+
type snapshotPayload struct {
	start   storage.Position
	machine []byte
	entries []*raftpb.Entry // entries after start; either all or none
}

const (
	payloadVersion    = 1
	payloadHeaderSize = 21
)

var errMalformedPayload = errors.New("raft: malformed snapshot")

// isComplete reports whether the payload contains the entire log up to the snapshot index at.
func (p *snapshotPayload) isComplete(at uint64) bool {
	return p.start.Index+uint64(len(p.entries)) == at
}

func (p *snapshotPayload) encode() []byte {
	b := make([]byte, 0, payloadHeaderSize+len(p.machine)+entriesSize(p.entries))
	b = append(b, payloadVersion)
	b = appendPosition(b, p.start)
	b = binary.BigEndian.AppendUint32(b, uint32(len(p.machine)))
	return appendEntries(append(b, p.machine...), p.entries)
}

// parsePayload reverses encode. The error for a newer version matches storage.ErrUpgradeRequired.
func parsePayload(b []byte) (p snapshotPayload, err error) {
	if len(b) > 0 && b[0] > payloadVersion {
		return p, storage.UpgradeRequiredError(
			fmt.Sprintf("raft: unsupported snapshot version %d: upgrade this node", b[0]))
	}
	if len(b) < payloadHeaderSize || b[0] != payloadVersion {
		return p, errMalformedPayload
	}
	machineBytes := binary.BigEndian.Uint32(b[17:])
	if uint64(machineBytes) > uint64(len(b)-payloadHeaderSize) {
		return p, errMalformedPayload
	}

	p.start = decodePosition(b[1:])
	end := payloadHeaderSize + int(machineBytes)
	if machineBytes > 0 { // The initial state is nil.
		p.machine = b[payloadHeaderSize:end:end]
	}

	p.entries, err = parseEntries(b[end:], p.start.Index+1)
	return p, err
}

func appendPosition(b []byte, p storage.Position) []byte {
	b = binary.BigEndian.AppendUint64(b, p.Index)
	return binary.BigEndian.AppendUint64(b, p.Term)
}

func decodePosition(b []byte) storage.Position {
	return storage.Position{Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:])}
}

func entriesSize(entries []*raftpb.Entry) (n int) {
	for _, e := range entries {
		n += 20 + len(e.Data)
	}
	return n
}

// appendEntries encodes consecutive entries, each as its type, term and data length (uvarints)
// followed by the data.
func appendEntries(b []byte, entries []*raftpb.Entry) []byte {
	for _, e := range entries {
		b = binary.AppendUvarint(b, uint64(e.GetType()))
		b = binary.AppendUvarint(b, e.GetTerm())
		b = binary.AppendUvarint(b, uint64(len(e.Data)))
		b = append(b, e.Data...)
	}
	return b
}

// parseEntries reads entries, the first of which has the given index.
func parseEntries(b []byte, first uint64) ([]*raftpb.Entry, error) {
	var entries []*raftpb.Entry
	for len(b) > 0 {
		var head [3]uint64
		for i := range head {
			v, n := binary.Uvarint(b)
			if n <= 0 {
				return nil, errMalformedPayload
			}
			head[i] = v
			b = b[n:]
		}

		entryType := head[0]
		term := head[1]
		size := head[2]
		if size > uint64(len(b)) {
			return nil, errMalformedPayload
		}

		e := &raftpb.Entry{
			Type:  raftpb.EntryType(entryType).Enum(),
			Term:  new(term),
			Index: new(first + uint64(len(entries))),
		}
		if size > 0 {
			e.Data = b[:size:size]
		}
		entries = append(entries, e)
		b = b[size:]
	}
	return entries, nil
}
