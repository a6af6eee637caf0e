package partition

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage"
)

// HeaderBytes is the size of an entry's header.
const HeaderBytes = 24

// MaxBatchBytes is the maximum batch size. A batch must fit in one entry.
const MaxBatchBytes = batch.MaxBytes

// Compilation fails here if the largest batch does not fit in an entry.
const _ uint = storage.MaxEntryBytes - HeaderBytes - MaxBatchBytes

// Kinds of entries.
const (
	KindRecords       = 1 // record batches that producers sent
	KindTrim          = 2 // moves the log's start
	KindRetained      = 3 // record batches that survived log compaction
	KindCompactionEnd = 4 // replaces the compacted range with the retained entries
	KindImport        = 5 // replaces the ImportState
	KindRemote        = 6 // contains a RemoteUpdate
	KindClock         = 7 // contains the leader's time
)

const entryVersion = 1

// Header is the header of an entry.
type Header struct {
	Kind         uint8
	Batches      uint32
	BaseOffset   int64
	MaxTimestamp int64 // ms since the epoch, -1 before the first record
	First        bool  // first retained entry of a compaction
}

// flagFirst is the header flag that encodes Header.First.
const flagFirst = 1

var errInvalidEntry = errors.New("partition: malformed or unsupported log entry")

// ParseHeader decodes an entry header. ok is false for Raft's internal entries, which have no data.
func ParseHeader(data []byte) (h Header, ok bool, err error) {
	if len(data) == 0 {
		return h, false, nil
	}
	if len(data) < HeaderBytes || data[1] != entryVersion || data[0] < KindRecords || data[0] > KindClock {
		return h, false, errInvalidEntry
	}

	return Header{
		Kind:         data[0],
		Batches:      binary.BigEndian.Uint32(data[4:]),
		BaseOffset:   int64(binary.BigEndian.Uint64(data[8:])),
		MaxTimestamp: int64(binary.BigEndian.Uint64(data[16:])),
		First:        data[2] == flagFirst,
	}, true, nil
}

// Payload returns the record batches of an entry.
func Payload(data []byte) []byte { return data[HeaderBytes:] }

func (h Header) encodeTo(data []byte) {
	data[0] = h.Kind
	data[1] = entryVersion
	if h.First {
		data[2] = flagFirst
	}

	binary.BigEndian.PutUint32(data[4:], h.Batches)
	binary.BigEndian.PutUint64(data[8:], uint64(h.BaseOffset))
	binary.BigEndian.PutUint64(data[16:], uint64(h.MaxTimestamp))
}

// forEachBatch calls f for each batch, verifies that offsets are contiguous from BaseOffset, and
// returns the next offset.
func (h Header) forEachBatch(data []byte, f func(batch.Batch)) (next int64, err error) {
	rest := Payload(data)
	next = h.BaseOffset
	for range h.Batches {
		b, after, ok := batch.Next(rest)
		if !ok || b.BaseOffset() != next || b.LastOffsetDelta() < 0 {
			return 0, fmt.Errorf("partition: malformed or non-contiguous batch at offset %d", next)
		}
		f(b)
		next = b.NextOffset()
		rest = after
	}

	if len(rest) > 0 {
		return 0, fmt.Errorf("partition: %d bytes follow the last batch of an entry", len(rest))
	}
	return next, nil
}
