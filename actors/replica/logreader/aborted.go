package logreader

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// ReadCommitted is like Read, but also returns the overlapping aborted transactions, which
// read_committed consumers skip. limits.Upto must not exceed LastStable.
func (l *Log) ReadCommitted(offset int64, limits Limits) ([]Chunk, []partition.Aborted, error) {
	chunks, readLog, err := l.read(offset, limits, l.src.Counter)
	if len(chunks) > 0 && offset < readLog.LocalStart() {
		return readLog.withRemoteAborted(offset, chunks)
	}
	if err != nil || len(chunks) == 0 || len(readLog.src.Aborted) == 0 {
		return chunks, nil, err
	}

	if offset < readLog.src.AbortedFrom {
		aborted, err := readLog.scanForAborted(chunks, limits.Class)
		return chunks, aborted, err
	}

	end := ForEachBatch(chunks[len(chunks)-1:], func(batch.Batch) {})
	return chunks, partition.Overlapping(readLog.src.Aborted, offset, end), nil
}

// markerScanBytes is the read size used to scan for transaction markers.
const markerScanBytes = 1 << 20

// scanForAborted finds the aborted transactions in chunks that precede the in-memory aborted index.
// It reads forward until it finds their markers or reaches the indexed range. That costs about one
// additional log read, or more for a long transaction.
//
// The index retains only the newest aborted transactions. A complete one would grow with every
// abort, in memory and in each snapshot, until the records are deleted.
func (l *Log) scanForAborted(chunks []Chunk, class iosched.Class) ([]partition.Aborted, error) {
	var scanner partition.AbortScanner
	next := ForEachBatch(chunks, scanner.AddBatch)
	for scanner.HasOpen() && next < l.src.AbortedFrom {
		limits := Limits{MaxBytes: markerScanBytes, MinOne: true, Upto: l.src.AbortedFrom, Class: class}
		more, readLog, err := l.read(next, limits, l.src.Counter)
		if err != nil {
			return nil, err
		}
		if len(more) == 0 {
			return nil, protocol.Errorf(kerr.KafkaStorageError,
				"no data at offset %d while scanning for a transaction marker", next)
		}
		if next < readLog.LocalStart() { // The newer log no longer tracks these transactions.
			return nil, l.toKafkaError(storage.ErrOutOfRange)
		}

		l = readLog
		next = ForEachBatch(more, scanner.AddTrailingBatch)
	}
	return scanner.Aborted(l.src.Aborted), nil
}

// ForEachBatch calls f for each batch in chunks and returns the offset after the last batch.
func ForEachBatch(chunks []Chunk, f func(batch.Batch)) (next int64) {
	for _, c := range chunks {
		for rest := []byte(c); len(rest) > 0; {
			b, after, ok := batch.Next(rest)
			if !ok {
				break
			}
			f(b)
			next = b.NextOffset()
			rest = after
		}
	}
	return next
}
