package badger

import (
	"fmt"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// checkPointer verifies that p is within a value log file, given the file lengths by number. Badger
// opens without an error if a file is missing; this detects the loss without reading every value.
func checkPointer(p compat.ValuePointer, lengths map[uint32]int64) error {
	length, ok := lengths[p.File]
	switch {
	case !ok:
		return missingValueLogError(p.File)
	case int64(p.Offset)+int64(p.Length) > length:
		return fmt.Errorf("%w: value extends past the end of value log file %06d", storage.ErrCorrupt, p.File)
	}
	return nil
}

func missingValueLogError(file uint32) error {
	return fmt.Errorf("%w: value log file %06d is missing", storage.ErrCorrupt, file)
}
