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

// Kinds of entries. A leader may propose a new kind only at a new feature level (ADR 14).
const (
	KindRecords       = 1 // record batches that producers sent
	KindTrim          = 2 // moves the log's start
	KindRetained      = 3 // record batches that survived log compaction
	KindCompactionEnd = 4 // replaces the compacted range with the retained entries
	KindImport        = 5 // replaces the ImportState
	KindRemote        = 6 // contains a RemoteUpdate
	KindClock         = 7 // contains the leader's time

	maxKind = KindClock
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

var errInvalidEntry = errors.New("partition: malformed log entry")

// errNewerFormat returns the error for a part of an entry or snapshot that this build does not
// know. Checksums detect corruption before decoding, so a newer build has written it. Skipping it
// would make the replica diverge.
func errNewerFormat(part string, value int64) error {
	return storage.UpgradeRequiredError(fmt.Sprintf("partition: unsupported %s %d: upgrade this node", part, value))
}

// ParseHeader decodes an entry header. ok is false for Raft's internal entries, which have no data.
// The error for a newer kind or version matches storage.ErrUpgradeRequired.
func ParseHeader(data []byte) (h Header, ok bool, err error) {
	switch {
	case len(data) == 0:
		return h, false, nil
	case len(data) < HeaderBytes || data[0] == 0 || data[1] == 0:
		return h, false, errInvalidEntry
	case data[1] > entryVersion:
		return h, false, errNewerFormat("log entry version", int64(data[1]))
	case data[0] > maxKind:
		return h, false, errNewerFormat("log entry kind", int64(data[0]))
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
