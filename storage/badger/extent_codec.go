package badger

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/dgraph-io/badger/v4"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/extent"
)

const (
	extentKeyBytes  = 25
	extentBodyBytes = 16
	// entryOverheadBytes is the encoded size of an entry without data.
	entryOverheadBytes = sealBytes + entryHeaderBytes
)

// extentRef is a record of the extent index. It locates consecutive entries of one replica.
type extentRef struct {
	replica storage.ReplicaID
	span
	at extent.Location
}

// extentKey returns the key of the extent whose last entry is index, in the generation and epoch
// of s. Seeking to it finds the extent that contains index.
func extentKey(r storage.ReplicaID, s span, index uint64) []byte {
	key := append(make([]byte, 0, extentKeyBytes), 'E')
	key = binary.BigEndian.AppendUint64(key, uint64(r))
	key = binary.BigEndian.AppendUint32(key, s.generation)
	key = binary.BigEndian.AppendUint32(key, s.epoch)
	return binary.BigEndian.AppendUint64(key, index)
}

func (er extentRef) key() []byte { return extentKey(er.replica, er.span, er.to-1) }

func (er extentRef) value() []byte {
	b := newValueBuffer(extentBodyBytes)
	for _, v := range [...]uint32{uint32(er.count()), er.at.File, er.at.Block, er.at.Bytes} {
		b = binary.BigEndian.AppendUint32(b, v)
	}
	return sealValue(b)
}

// headerBytes returns the offset of the first entry within the extent.
func (er extentRef) headerBytes() int { return sealBytes + extentKeyBytes + 4*int(er.count()) }

// dataBytes estimates the data size of the extent's entries within r.
func (er extentRef) dataBytes(r indexRange) uint64 {
	total := uint64(er.at.Bytes) - uint64(er.headerBytes()) - entryOverheadBytes*er.count()
	return total * er.intersect(r).count() / er.count()
}

func decodeExtentRef(item *badger.Item) (x extentRef, err error) {
	key, u32 := item.Key(), binary.BigEndian.Uint32
	err = item.Value(func(value []byte) error { // always stored in the LSM tree
		body, err := unsealValue(value)
		if err != nil {
			return err
		}
		if len(key) != extentKeyBytes || len(body) != extentBodyBytes {
			return errors.New("unexpected length")
		}
		to := binary.BigEndian.Uint64(key[17:]) + 1
		x = extentRef{
			replica: parseReplica(key),
			span:    span{indexRange{u32(key[9:]), to - uint64(u32(body)), to}, u32(key[13:])},
			at:      extent.Location{File: u32(body[4:]), Block: u32(body[8:]), Bytes: u32(body[12:])},
		}
		return nil
	})
	if err != nil {
		return x, fmt.Errorf("%w: extent index record %x: %v", storage.ErrCorrupt, key, err)
	}
	return x, nil
}

// encode writes the contents of the extent to buf, which must be empty.
func (er extentRef) encode(buf []byte, entries []*raftpb.Entry) []byte {
	b := slices.Grow(buf, er.headerBytes()+int(encodedBytes(entries))+4<<10) // includes the padding
	b = append(b[:sealBytes], er.key()...)
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(b, uint32(len(e.Data)))
	}
	sealValue(b)
	for _, e := range entries {
		b = b[:len(b)+len(encodeEntry(b[len(b):], e))]
	}
	return b
}

// entrySizes is the table of data sizes in an extent header.
type entrySizes []byte

func (s entrySizes) at(i uint64) int { return int(binary.BigEndian.Uint32(s[4*i:])) }

// decodeHeader verifies that header belongs to er.
func (er extentRef) decodeHeader(header []byte) (entrySizes, error) {
	body, err := unsealValue(header)
	if err != nil {
		return nil, err
	}
	sizes, ok := bytes.CutPrefix(body, er.key())
	if !ok {
		return nil, fmt.Errorf("%w: header belongs to another extent", storage.ErrCorrupt)
	}
	return sizes, nil
}

func encodedBytes(entries []*raftpb.Entry) (n int64) {
	for _, e := range entries {
		n += int64(entryOverheadBytes + len(e.Data))
	}
	return n
}
