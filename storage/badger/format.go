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
const maxFormat = 2

// formatOf returns the format required by a node's store. Formats 1 and 2 share a layout, but older
// builds would treat the data of an Extended cluster as corrupt.
func formatOf(n storage.Node) int {
	if n.Extended {
		return 2
	}
	return 1
}

var formatKey = []byte{'F'}

// checkFormat returns an error if the stored format is unreadable or unsupported.
func checkFormat(txn *badger.Txn) error {
	value, err := getValue(txn, formatKey)
	if errors.Is(err, storage.ErrNotFound) {
		return nil
	}
	var body []byte
	if err == nil {
		body, err = unsealValue(value)
	}
	if err != nil || len(body) != 4 {
		return fmt.Errorf("cannot read the data directory format: %w", errors.Join(err, storage.ErrCorrupt))
	}
	if f := binary.BigEndian.Uint32(body); f > maxFormat {
		return fmt.Errorf("the data directory has format %d, written by a newer build; this build reads formats "+
			"up to %d: start this node with that build or a newer one", f, maxFormat)
	}
	return nil
}

// writeFormat stores the format required by n.
func writeFormat(txn *badger.Txn, n storage.Node) error {
	return txn.Set(formatKey, sealValue(binary.BigEndian.AppendUint32(newValueBuffer(4), uint32(formatOf(n)))))
}
