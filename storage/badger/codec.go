package badger

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/troupe-mq/troupe/storage"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// sealBytes is the size of the length and checksum that precede a value.
const sealBytes = 8

var nodeKey = []byte{'N'}

func replicaKey(kind byte, r storage.ReplicaID) []byte {
	return binary.BigEndian.AppendUint64([]byte{kind}, uint64(r))
}

func parseReplica(key []byte) storage.ReplicaID {
	return storage.ReplicaID(binary.BigEndian.Uint64(key[1:]))
}

func chunkKey(r storage.ReplicaID, n uint32) []byte {
	return binary.BigEndian.AppendUint32(replicaKey('C', r), n)
}

// newValueBuffer returns a buffer with a reserved header and capacity for an n-byte body. Append
// the body, then call sealValue.
func newValueBuffer(n int) []byte { return make([]byte, sealBytes, sealBytes+n) }

// sealValue writes the body's length and checksum into the header of value.
func sealValue(value []byte) []byte {
	body := value[sealBytes:]
	binary.BigEndian.PutUint32(value, uint32(len(body)))
	binary.BigEndian.PutUint32(value[4:], crc32.Checksum(body, castagnoli))
	return value
}

// unsealValue verifies the length and checksum of value and returns its body.
func unsealValue(value []byte) ([]byte, error) {
	if len(value) < sealBytes {
		return nil, fmt.Errorf("%w: %d-byte value is shorter than its header", storage.ErrCorrupt, len(value))
	}

	body := value[sealBytes:]
	if n := binary.BigEndian.Uint32(value); uint64(n) != uint64(len(body)) {
		return nil, fmt.Errorf("%w: value has %d bytes, expected %d", storage.ErrCorrupt, len(body), n)
	}
	if crc := crc32.Checksum(body, castagnoli); crc != binary.BigEndian.Uint32(value[4:]) {
		return nil, fmt.Errorf("%w: checksum mismatch in %d-byte value", storage.ErrCorrupt, len(body))
	}
	return body, nil
}

// recordWords is the number of integers in a replica record.
const recordWords = 18

// replicaRecord is a replica's metadata, stored under its 'H' key and cached in memory.
type replicaRecord struct {
	storage.ReplicaStatus
	chunks uint32 // number of checkpoint chunks
	layout
}

func (r *replicaRecord) words() [recordWords]uint64 {
	s := &r.State
	return [recordWords]uint64{
		uint64(s.RaftGroup), uint64(s.Replica), uint64(s.Generation), s.Term, s.Vote, s.Commit,
		s.Start.Index, s.Start.Term, s.Last.Index, s.Last.Term,
		r.Checkpoint.Index, r.Checkpoint.Term, uint64(r.chunks),
		s.Next.Start.Index, s.Next.Start.Term, s.Next.Last.Index, s.Next.Last.Term, boolToUint64(r.Suspect),
	}
}

func boolToUint64(b bool) uint64 {
	if b {
		return 1
	}
	return 0
}

func encodeRecord(h replicaRecord) []byte {
	b := newValueBuffer(valueThreshold) // usually sufficient for the layout
	for _, v := range h.words() {
		b = binary.BigEndian.AppendUint64(b, v)
	}
	return sealValue(appendLayout(b, h.layout))
}

// encodedBytes returns the length of the result of encodeRecord.
func (r *replicaRecord) encodedBytes() int {
	return sealBytes + 8*recordWords + len(appendLayout(make([]byte, 0, valueThreshold), r.layout))
}

func decodeRecord(value []byte) (h replicaRecord, err error) {
	body, err := unsealValue(value)
	if err != nil {
		return h, err
	}
	if len(body) < 8*recordWords {
		return h, fmt.Errorf("%w: replica record has unexpected length %d", storage.ErrCorrupt, len(body))
	}

	word := func(i int) uint64 { return binary.BigEndian.Uint64(body[8*i:]) }
	h.Known = true
	h.State = storage.State{
		RaftGroup: storage.RaftGroupID(word(0)), Replica: storage.ReplicaID(word(1)), Generation: uint32(word(2)),
		Term: word(3), Vote: word(4), Commit: word(5),
		Start: storage.Position{Index: word(6), Term: word(7)},
		Last:  storage.Position{Index: word(8), Term: word(9)},
		Next: storage.LogRange{
			Start: storage.Position{Index: word(13), Term: word(14)},
			Last:  storage.Position{Index: word(15), Term: word(16)},
		},
	}
	h.Checkpoint = storage.Position{Index: word(10), Term: word(11)}
	h.chunks = uint32(word(12))
	h.Suspect = word(17) != 0

	h.layout, err = decodeLayout(body[8*recordWords:])
	return h, err
}
