package logreader

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/partition"
)

// ReadCommitted is Read for consumers who see only what was committed. It returns what Read does,
// with the transactions in it that were aborted: consumers pass over their batches. limits.Upto is
// LastStable at most.
func (l *Log) ReadCommitted(offset int64, limits Limits) ([]Chunk, []partition.Aborted, error) {
	chunks, by, err := l.read(offset, limits, l.src.Counter)
	if err != nil || len(chunks) == 0 || len(by.src.Aborted) == 0 {
		return chunks, nil, err
	}
	if offset < by.src.AbortedFrom {
		aborted, err := by.judge(chunks)
		return chunks, aborted, err
	}
	return chunks, partition.Overlapping(by.src.Aborted, offset, Batches(chunks[len(chunks)-1:], func(batch.Batch) {})), nil
}

// judgeBytes is how much is read at a time to find markers.
const judgeBytes = 1 << 20

// judge finds out which transactions with batches in some chunks were aborted, where too many were
// to remember all. It reads on until it has their markers, or comes to those that are remembered.
func (l *Log) judge(chunks []Chunk) ([]partition.Aborted, error) {
	var t partition.Trial
	next := Batches(chunks, t.Hear)
	for t.Open() && next < l.src.AbortedFrom {
		more, by, err := l.read(next, Limits{MaxBytes: judgeBytes, MinOne: true, Upto: l.src.AbortedFrom}, l.src.Counter)
		if err != nil {
			return nil, err
		}
		if len(more) == 0 {
			return nil, protocol.Errorf(kerr.KafkaStorageError, "nothing is stored at offset %d, where a transaction is open", next)
		}
		l, next = by, Batches(more, t.End)
	}
	return t.Aborted(l.src.Aborted), nil
}

// Batches calls f with the batches of chunks, and returns the offset behind them.
func Batches(chunks []Chunk, f func(batch.Batch)) (next int64) {
	for _, c := range chunks {
		for rest := []byte(c); len(rest) > 0; {
			b, after, ok := batch.Next(rest)
			if !ok {
				break
			}
			f(b)
			next, rest = b.NextOffset(), after
		}
	}
	return next
}
