package fetch

import (
	"encoding/binary"
	"fmt"
	"sync"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// least is the shortest value: a number and its partition.
const least = 12

// value is that of the record with a number: every byte of it follows from the number and the
// partition.
func value(number uint64, partition int32, size int) []byte {
	b := make([]byte, 0, size+8)
	b = binary.LittleEndian.AppendUint64(b, number)
	b = binary.LittleEndian.AppendUint32(b, uint32(partition))
	for at := uint64(0); len(b) < size; at++ {
		b = binary.LittleEndian.AppendUint64(b, filling(number, partition, at))
	}
	return b[:size]
}

func filling(number uint64, partition int32, at uint64) uint64 {
	return (number+1)*0x9e3779b97f4a7c15 + uint64(partition)<<56 + at
}

// numberOf returns the number of a record that is as it was written to a partition.
func numberOf(b []byte, partition int32) (uint64, error) {
	if len(b) < least {
		return 0, fmt.Errorf("it has %d bytes", len(b))
	}
	number := binary.LittleEndian.Uint64(b)
	if p := int32(binary.LittleEndian.Uint32(b[8:])); p != partition {
		return 0, fmt.Errorf("it is record %d of partition %d", number, p)
	}
	var want [8]byte
	for at, rest := uint64(0), b[least:]; len(rest) > 0; at++ {
		binary.LittleEndian.PutUint64(want[:], filling(number, partition, at))
		n := min(8, len(rest))
		if string(rest[:n]) != string(want[:n]) {
			return 0, fmt.Errorf("record %d of %d bytes is not itself from byte %d on", number, len(b), least+8*at)
		}
		rest = rest[n:]
	}
	return number, nil
}

// truth is what was seen of a topic, and where its logs begin and end.
type truth struct {
	mu         sync.Mutex
	partitions []log
	answers    int // with records, all of them right
	wrong      []error
}

type log struct {
	start, end int64
	numbers    map[int64]uint64 // by offset
}

func newTruth(partitions int32) *truth {
	t := &truth{partitions: make([]log, partitions)}
	for i := range t.partitions {
		t.partitions[i].numbers = make(map[int64]uint64)
	}
	return t
}

// check looks at every byte of what a partition gave to a fetch at an offset.
func (t *truth) check(partition int32, offset int64, records []byte) error {
	numbers := make(map[int64]uint64)
	next := offset
	for first := true; len(records) > 0; first = false {
		b, rest, ok := batch.Next(records)
		if !ok {
			return fmt.Errorf("%d bytes at offset %d are no batch", len(records), next)
		}
		if b.BaseOffset() != next && (!first || b.BaseOffset() > next || b.NextOffset() <= next) {
			return fmt.Errorf("a batch with [%d, %d) comes at offset %d", b.BaseOffset(), b.NextOffset(), next)
		}
		if _, err := batch.Check(b); err != nil {
			return fmt.Errorf("the batch at offset %d: %w", b.BaseOffset(), err)
		}
		if err := numbered(b, partition, numbers); err != nil {
			return err
		}
		next, records = b.NextOffset(), rest
	}
	return t.agree(partition, numbers)
}

func numbered(b batch.Batch, partition int32, numbers map[int64]uint64) (err error) {
	at := b.BaseOffset()
	failed := b.Each(func(r batch.Record) bool {
		numbers[at], err = numberOf(r.Value, partition)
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

// agree compares what is seen at offsets with what others saw there.
func (t *truth) agree(partition int32, numbers map[int64]uint64) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.partitions[partition]
	for at, number := range numbers {
		if before, seen := l.numbers[at]; seen && before != number {
			return fmt.Errorf("at offset %d is record %d, which was record %d", at, number, before)
		}
		l.numbers[at] = number
	}
	return nil
}

// reaches notes how far a log goes.
func (t *truth) reaches(partition int32, start, end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := &t.partitions[partition]
	l.start, l.end = max(l.start, start), max(l.end, end)
}

func (t *truth) reach(partition int32) (start, end int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.partitions[partition].start, t.partitions[partition].end
}

// right counts an answer, and blames what is wrong.
func (t *truth) right(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err != nil {
		t.wrong = append(t.wrong, err)
		return
	}
	t.answers++
}

func (t *truth) told() (answers int, wrong []error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.answers, t.wrong
}
