package badger

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage"
)

// maxFormat is the newest storage format that this build reads. Increment it for any change that
// older builds would misread as corruption, causing them to discard intact logs. The format key and
// its encoding never change; a store without the key has format 1. A store is written in the oldest
// sufficient format; see formatOf.
const maxFormat = extentFormat

// extentFormat adds extent files and the layout in replica records. Formats 3 and 5 appear only in
// the NODE file; see walFormat.
const extentFormat = 4

// formatOf returns the format required by a node's store. Formats 1 and 2 share a layout, but older
// builds would treat the data of an Extended cluster as corrupt.
func formatOf(n storage.Node) int {
	if n.Extents {
		return extentFormat
	}
	if n.Extended {
		return 2
	}
	return 1
}

// requiredFormat is like formatOf, but never reverts extentFormat.
func (s *Store) requiredFormat(n storage.Node) int {
	n.Extents = n.Extents || s.extents.enabled
	return formatOf(n)
}

var formatKey = []byte{'F'}

// readFormat returns the stored format, or an error if it is unreadable or unsupported.
func readFormat(txn *badger.Txn) (uint32, error) {
	value, err := getValue(txn, formatKey)
	if errors.Is(err, storage.ErrNotFound) {
		return 1, nil
	}
	var body []byte
	if err == nil {
		body, err = unsealValue(value)
	}
	if err != nil || len(body) != 4 {
		return 0, fmt.Errorf("cannot read the data directory format: %w", errors.Join(err, storage.ErrCorrupt))
	}
	f := binary.BigEndian.Uint32(body)
	if f > maxFormat {
		return 0, fmt.Errorf("the data directory has format %d, written by a newer build; this build reads formats "+
			"up to %d: start this node with that build or a newer one", f, maxFormat)
	}
	return f, nil
}

func writeFormat(txn *badger.Txn, format int) error {
	return txn.Set(formatKey, sealValue(binary.BigEndian.AppendUint32(newValueBuffer(4), uint32(format))))
}
