package files

import (
	"os"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// PrefaultCommit takes the page faults of a commit in advance. See compat.CommitRanges.
//
// A fault can wait for the disk. The Go runtime cannot preempt a goroutine in a fault, so the next
// garbage collection would stop the whole process until the disk responds. A system call blocks only
// its caller.
func PrefaultCommit(txn *badger.Txn, valueLogBytes int64) {
	for _, r := range compat.CommitRanges(txn, valueLogBytes) {
		if end := min(r.To, int64(len(r.File.Data))); r.From < end {
			pageStart := r.From - r.From%int64(os.Getpagesize())
			makeWritable(r.File.Fd, r.File.Data[pageStart:end])
		}
	}
}
