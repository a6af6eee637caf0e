package partition

import (
	"bufio"
	"bytes"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"
)

// Scratch is temporary, append-only storage for one log compaction. It need not be durable.
type Scratch interface {
	io.Writer
	io.ReaderAt
}

// memoryScratch is the Scratch of nodes without a disk.
type memoryScratch struct{ bytes.Buffer }

func (m *memoryScratch) ReadAt(p []byte, offset int64) (int, error) {
	return bytes.NewReader(m.Bytes()).ReadAt(p, offset)
}

// keyRef is one occurrence of a key in the log. See Compactor.bitPosition for the position.
type keyRef struct {
	digest   keyDigest
	position int64
}

const (
	keyRefBytes       = 24      // encoded size of a keyRef
	scratchBlockBytes = 1 << 20 // maximum size of a Scratch read or write
)

// compareKeyRefs orders by digest, then by descending position.
func compareKeyRefs(a, b keyRef) int {
	switch {
	case a.digest[0] != b.digest[0]:
		return cmp.Compare(a.digest[0], b.digest[0])
	case a.digest[1] != b.digest[1]:
		return cmp.Compare(a.digest[1], b.digest[1])
	}
	return cmp.Compare(b.position, a.position)
}

// keySorter is an external merge sort that holds about limit keyRefs in memory. It writes and reads
// each keyRef once (ADR 11).
type keySorter struct {
	scratch Scratch
	limit   int
	buffer  []keyRef
	runs    runHeap
	written int64 // bytes
	err     error // first write error; later additions are ignored
}

// add buffers ref, and writes a sorted run if the buffer is full.
func (s *keySorter) add(ref keyRef) {
	if s.buffer == nil {
		s.buffer = make([]keyRef, 0, s.limit)
	}
	s.buffer = append(s.buffer, ref)
	if len(s.buffer) == s.limit {
		s.writeRun()
	}
}

func (s *keySorter) writeRun() {
	refs := s.buffer
	s.buffer = refs[:0]
	if len(refs) == 0 || s.err != nil {
		return
	}

	slices.SortFunc(refs, compareKeyRefs)
	run := &sortedRun{offset: s.written, remaining: int64(len(refs))}
	var block []byte
	for chunk := range slices.Chunk(refs, scratchBlockBytes/keyRefBytes) {
		block = block[:0]
		for _, ref := range chunk {
			block = binary.LittleEndian.AppendUint64(block, ref.digest[0])
			block = binary.LittleEndian.AppendUint64(block, ref.digest[1])
			block = binary.LittleEndian.AppendUint64(block, uint64(ref.position))
		}

		if _, err := s.scratch.Write(block); err != nil {
			s.err = fmt.Errorf("partition: write compaction scratch file: %w", err)
			return
		}
		run.wantChecksum = crc32.Update(run.wantChecksum, crc32.IEEETable, block)
		s.written += int64(len(block))
	}

	s.runs = append(s.runs, run)
}

// merge calls f for all added keyRefs in the order of compareKeyRefs. Checksums are verified at the
// end of each run, so the caller must discard its results if merge fails.
func (s *keySorter) merge(f func(keyRef) error) error {
	s.writeRun()
	if s.err != nil {
		return s.err
	}

	// The runs share the buffer's memory, so reads shrink as keys increase: to 24 KiB at one
	// billion keys.
	s.buffer = nil // the read buffers replace it
	for _, run := range s.runs {
		refsPerRun := max(s.limit/len(s.runs), 1)
		run.open(s.scratch, min(refsPerRun*keyRefBytes, scratchBlockBytes))
		if err := run.advance(); err != nil {
			return err
		}
	}

	heap.Init(&s.runs)
	for len(s.runs) > 0 {
		run := s.runs[0]
		if err := f(run.head); err != nil {
			return err
		}

		if run.remaining == 0 {
			heap.Pop(&s.runs)
			continue
		}
		if err := run.advance(); err != nil {
			return err
		}
		heap.Fix(&s.runs, 0)
	}
	return nil
}

// sortedRun is a cursor over a non-empty range of sorted keyRefs in a Scratch.
type sortedRun struct {
	offset       int64
	remaining    int64 // keyRefs after head
	wantChecksum uint32

	reader   *bufio.Reader
	checksum hash.Hash32
	head     keyRef
}

var errScratchCorrupt = errors.New("partition: compaction scratch file is corrupt; check the disk")

func (r *sortedRun) open(scratch Scratch, bufferBytes int) {
	r.checksum = crc32.NewIEEE()
	section := io.NewSectionReader(scratch, r.offset, r.remaining*keyRefBytes)
	r.reader = bufio.NewReaderSize(io.TeeReader(section, r.checksum), bufferBytes)
}

// advance reads the next keyRef into head.
func (r *sortedRun) advance() error {
	b, err := r.reader.Peek(keyRefBytes)
	if err != nil {
		return fmt.Errorf("partition: read compaction scratch file: %w", err)
	}

	r.head = keyRef{digest: parseDigest(b), position: int64(binary.LittleEndian.Uint64(b[16:]))}
	_, _ = r.reader.Discard(keyRefBytes) // cannot fail after Peek
	r.remaining--

	if r.remaining == 0 && r.checksum.Sum32() != r.wantChecksum {
		return errScratchCorrupt
	}
	return nil
}

// runHeap implements heap.Interface. It orders runs by their heads.
type runHeap []*sortedRun

func (h runHeap) Len() int           { return len(h) }
func (h runHeap) Less(i, j int) bool { return compareKeyRefs(h[i].head, h[j].head) < 0 }
func (h runHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *runHeap) Push(run any)      { *h = append(*h, run.(*sortedRun)) }

func (h *runHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
