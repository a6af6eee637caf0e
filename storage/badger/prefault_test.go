package badger

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// A write beyond its range would fault, and a range that is too long would dirty unused pages.
func TestCommitRangesMatchBadgersWrites(t *testing.T) {
	s := mustOpen(t, t.TempDir())
	defer mustClose(t, s)

	for i, valueBytes := range []int{0, 1, valueThreshold - 1, valueThreshold, 1 << 14, 1 << 17} {
		const keys = 20
		version := s.version + uint64(i) + 1
		txn := s.db.NewTransactionAt(version-1, true)
		s.space.txnValueLogBytes = 0
		for k := range keys {
			if err := s.setValue(txn, fmt.Appendf(nil, "P%d", k), bytes.Repeat([]byte{1}, valueBytes)); err != nil {
				t.Fatal(err)
			}
		}

		predicted := compat.CommitRanges(txn, s.space.txnValueLogBytes)
		if err := txn.CommitAt(version, nil); err != nil {
			t.Fatal(err)
		}
		next := compat.CommitRanges(txn, 0)

		if got, want := predicted[0].To, next[0].From; got != want {
			t.Errorf("values of %d bytes: the value log range ends at %d, want %d", valueBytes, got, want)
		}
		const zeroedBytes = 22 // Badger clears the header of the next entry.
		if excess := predicted[1].To - next[1].From - zeroedBytes; excess < 0 || excess > 512 {
			t.Errorf("values of %d bytes: the memtable range is %d bytes too long, want 0 to 512", valueBytes, excess)
		}
	}
}
