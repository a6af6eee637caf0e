package messaging

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// minValueBytes is the size of a value's header: the record number and partition.
const minValueBytes = 12

// recordValue returns size bytes derived from the record number and partition.
func recordValue(number uint64, partition int32, size int) []byte {
	b := make([]byte, 0, size+8)
	b = binary.LittleEndian.AppendUint64(b, number)
	b = binary.LittleEndian.AppendUint32(b, uint32(partition))
	for at := uint64(0); len(b) < size; at++ {
		b = binary.LittleEndian.AppendUint64(b, fillWord(number, partition, at))
	}
	return b[:size]
}

func fillWord(number uint64, partition int32, at uint64) uint64 {
	return (number+1)*0x9e3779b97f4a7c15 + uint64(partition)<<56 + at
}

// verifyValue checks every byte of a value and returns its record number.
func verifyValue(b []byte, partition int32) (uint64, error) {
	if len(b) < minValueBytes {
		return 0, fmt.Errorf("value too short: %d bytes", len(b))
	}
	number := binary.LittleEndian.Uint64(b)
	if p := int32(binary.LittleEndian.Uint32(b[8:])); p != partition {
		return 0, fmt.Errorf("record %d belongs to partition %d", number, p)
	}
	var want [8]byte
	for at, rest := uint64(0), b[minValueBytes:]; len(rest) > 0; at++ {
		binary.LittleEndian.PutUint64(want[:], fillWord(number, partition, at))
		n := min(8, len(rest))
		if string(rest[:n]) != string(want[:n]) {
			return 0, fmt.Errorf("record %d (%d bytes) is corrupt at byte %d", number, len(b), minValueBytes+8*at)
		}
		rest = rest[n:]
	}
	return number, nil
}

// fetchVerifier tracks the observed records and log bounds of a topic. It is safe for concurrent
// use.
type fetchVerifier struct {
	mu         sync.Mutex
	partitions []fetchedPartition
	responses  int // number of valid, non-empty responses
	errs       []error
}

type fetchedPartition struct {
	start, end int64
	numbers    map[int64]uint64 // by offset
}

func newFetchVerifier(partitions int32) *fetchVerifier {
	t := &fetchVerifier{partitions: make([]fetchedPartition, partitions)}
	for i := range t.partitions {
		t.partitions[i].numbers = make(map[int64]uint64)
	}
	return t
}

// verifyRecords checks the batches returned by a fetch at offset.
func (v *fetchVerifier) verifyRecords(partition int32, offset int64, records []byte) error {
	numbers := make(map[int64]uint64)
	next := offset
	for first := true; len(records) > 0; first = false {
		b, rest, ok := batch.Next(records)
		if !ok {
			return fmt.Errorf("%d bytes at offset %d are not a valid batch", len(records), next)
		}
		if b.BaseOffset() != next && (!first || b.BaseOffset() > next || b.NextOffset() <= next) {
			return fmt.Errorf("got batch [%d, %d), want offset %d", b.BaseOffset(), b.NextOffset(), next)
		}
		if _, err := batch.Check(b); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", b.BaseOffset(), err)
		}
		if err := collectRecordNumbers(b, partition, numbers); err != nil {
			return err
		}
		next, records = b.NextOffset(), rest
	}
	return v.checkConsistent(partition, numbers)
}

func collectRecordNumbers(b batch.Batch, partition int32, numbers map[int64]uint64) (err error) {
	at := b.BaseOffset()
	failed := b.Each(func(r batch.Record) bool {
		numbers[at], err = verifyValue(r.Value, partition)
		at++
		return err == nil
	})
	if err == nil {
		err = failed
	}
	if err != nil {
		return fmt.Errorf("the record at offset %d: %w", at-1, err)
	}
	return nil
}

// checkConsistent verifies that all readers see the same record at each offset.
func (v *fetchVerifier) checkConsistent(partition int32, numbers map[int64]uint64) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	l := &v.partitions[partition]
	for at, number := range numbers {
		if before, seen := l.numbers[at]; seen && before != number {
			return fmt.Errorf("offset %d: got record %d, previously record %d", at, number, before)
		}
		l.numbers[at] = number
	}
	return nil
}

// updateBounds advances a partition's known start offset and high watermark.
func (v *fetchVerifier) updateBounds(partition int32, start, end int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	l := &v.partitions[partition]
	l.start, l.end = max(l.start, start), max(l.end, end)
}

func (v *fetchVerifier) bounds(partition int32) (start, end int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.partitions[partition].start, v.partitions[partition].end
}

// recordResult stores a verification error, or counts a valid response if err is nil.
func (v *fetchVerifier) recordResult(err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if err != nil {
		v.errs = append(v.errs, err)
		return
	}
	v.responses++
}

func (v *fetchVerifier) results() (responses int, errs []error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.responses, v.errs
}
