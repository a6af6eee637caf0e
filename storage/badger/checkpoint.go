package badger

import (
	"encoding/binary"
	"encoding/json"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// chunkBytes is the maximum checkpoint data stored under one key.
const chunkBytes = 4 << 20

const checkpointHeaderBytes = 20

// encodeCheckpoint encodes c as one or more sealed chunks.
func encodeCheckpoint(c *storage.Checkpoint) ([][]byte, error) {
	conf, err := json.Marshal(c.Conf)
	if err != nil {
		return nil, fmt.Errorf("encode checkpoint membership: %w", err)
	}

	b := make([]byte, 0, checkpointHeaderBytes+len(conf)+len(c.Machine))
	b = binary.BigEndian.AppendUint64(b, c.Index)
	b = binary.BigEndian.AppendUint64(b, c.Term)
	b = binary.BigEndian.AppendUint32(b, uint32(len(conf)))
	b = append(append(b, conf...), c.Machine...)

	var chunks [][]byte
	for len(b) > 0 {
		n := min(len(b), chunkBytes)
		chunks = append(chunks, sealValue(append(newValueBuffer(n), b[:n]...)))
		b = b[n:]
	}
	return chunks, nil
}

func decodeCheckpoint(body []byte) (*storage.Checkpoint, error) {
	if len(body) < checkpointHeaderBytes ||
		uint64(len(body)) < checkpointHeaderBytes+uint64(binary.BigEndian.Uint32(body[16:])) {
		return nil, fmt.Errorf("%w: checkpoint is truncated at %d bytes", storage.ErrCorrupt, len(body))
	}

	confEnd := checkpointHeaderBytes + int(binary.BigEndian.Uint32(body[16:]))
	c := &storage.Checkpoint{Conf: &raftpb.ConfState{}}
	c.Index = binary.BigEndian.Uint64(body)
	c.Term = binary.BigEndian.Uint64(body[8:])
	if err := json.Unmarshal(body[checkpointHeaderBytes:confEnd], c.Conf); err != nil {
		return nil, fmt.Errorf("%w: decode checkpoint membership: %v", storage.ErrCorrupt, err)
	}

	if confEnd < len(body) {
		c.Machine = body[confEnd:]
	}
	return c, nil
}

// sizeOfChunks returns the total size of the chunks in bytes, excluding their headers.
func sizeOfChunks(chunks [][]byte) (n int64) {
	for _, c := range chunks {
		n += int64(len(c) - sealBytes)
	}
	return n
}

// putChunks replaces a replica's checkpoint, which previously had oldCount chunks.
func (s *Store) putChunks(txn *badger.Txn, r storage.ReplicaID, chunks [][]byte, oldCount uint32) error {
	for i, chunk := range chunks {
		if err := s.replaceValue(txn, chunkKey(r, uint32(i)), chunk); err != nil {
			return err
		}
	}
	return s.deleteChunks(txn, r, uint32(len(chunks)), oldCount)
}

func (s *Store) deleteChunks(txn *badger.Txn, r storage.ReplicaID, from, to uint32) error {
	for i := from; i < to; i++ {
		if err := s.replaceValue(txn, chunkKey(r, i), nil); err != nil {
			return err
		}
	}
	return nil
}

// readCheckpoint reads, verifies and reassembles a replica's checkpoint.
func readCheckpoint(txn *badger.Txn, h replicaRecord) (*storage.Checkpoint, error) {
	if h.chunks == 0 {
		return nil, storage.ErrNotFound
	}

	var body []byte
	for i := range h.chunks {
		value, err := getValue(txn, chunkKey(h.State.Replica, i))
		if err != nil {
			return nil, notFoundAsCorrupt(err)
		}
		chunk, err := unsealValue(value)
		if err != nil {
			return nil, err
		}
		if h.chunks == 1 {
			body = chunk
		} else {
			body = append(body, chunk...)
		}
	}

	c, err := decodeCheckpoint(body)
	if err == nil && c.Position != h.Checkpoint {
		err = fmt.Errorf("%w: checkpoint position is %v, expected %v", storage.ErrCorrupt, c.Position, h.Checkpoint)
	}
	return c, err
}
