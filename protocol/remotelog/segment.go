package remotelog

import (
	"fmt"
	"math"
	"sort"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/varint"
)

// BlockBytes is the maximum size of a block that contains more than one batch.
const BlockBytes = 1 << 20

// Index describes the contents of a segment.
type Index struct {
	// Start and End delimit the offsets [Start, End) that the segment covers. The first batch may
	// begin before Start. An offset that no batch contains was removed by log compaction.
	Start, End int64
	Blocks     []Block
	Epochs     []Epoch
	Aborted    []Aborted // transactions that overlap the segment, sorted by Last
}

// Block is a sequence of whole batches. It is the unit of reading, verification and caching.
type Block struct {
	Position, Bytes int64 // byte range within the object
	End             int64 // offset after the last batch
	MaxTimestamp    int64 // of data batches, in Unix milliseconds; -1 if unknown
	Checksum        uint32
}

// Epoch is the first offset of a leader epoch within a segment.
type Epoch struct {
	Epoch int32
	Start int64
}

// Aborted describes an aborted transaction.
type Aborted struct {
	ProducerID int64
	First      int64 // at or before the transaction's first batch in the segment
	Last       int64 // offset of the marker, which may be in a later segment
}

// Builder assembles a segment in memory.
type Builder struct {
	data  []byte
	index Index
}

// NewBuilder starts a segment at the given offset. It overwrites buf, which may be nil.
func NewBuilder(start int64, buf []byte) *Builder {
	return &Builder{data: buf[:0], index: Index{Start: start, End: start}}
}

// Size returns the total size of the added batches.
func (bld *Builder) Size() int { return len(bld.data) }

// End returns the offset after the last added batch, or the start offset if the segment is empty.
func (bld *Builder) End() int64 { return bld.index.End }

// Add appends a copy of b. It fails if b does not follow the previous batch.
func (bld *Builder) Add(b batch.Batch) error {
	index := &bld.index
	// Only the first batch may begin before the segment's current end; see Index.Start.
	overlapsPrevious := len(bld.data) > 0 && b.BaseOffset() < index.End
	if b.NextOffset() <= index.End || overlapsPrevious {
		return fmt.Errorf("batch with offsets [%d, %d) does not follow segment end %d",
			b.BaseOffset(), b.NextOffset(), index.End)
	}

	if n := len(index.Blocks); n == 0 || index.Blocks[n-1].Bytes+int64(len(b)) > BlockBytes {
		index.Blocks = append(index.Blocks, Block{Position: int64(len(bld.data)), MaxTimestamp: -1})
	}
	if n := len(index.Epochs); n == 0 || index.Epochs[n-1].Epoch != b.LeaderEpoch() {
		index.Epochs = append(index.Epochs, Epoch{Epoch: b.LeaderEpoch(), Start: max(b.BaseOffset(), index.Start)})
	}

	block := &index.Blocks[len(index.Blocks)-1]
	block.Bytes += int64(len(b))
	block.End = b.NextOffset()
	index.End = b.NextOffset()
	if !b.Control() {
		block.MaxTimestamp = max(block.MaxTimestamp, b.MaxTimestamp())
	}
	bld.data = append(bld.data, b...)
	return nil
}

// Finish returns the encoded segment, which covers the offsets up to end or the end of the last
// batch, whichever is greater. The caller must set the Key and Created fields of the Ref and must
// not use the Builder again.
func (bld *Builder) Finish(end int64, aborted []Aborted) ([]byte, Ref) {
	index, size := &bld.index, len(bld.data)
	ref := Ref{Start: index.Start, End: max(end, index.End), Bytes: int64(size), MaxTimestamp: -1}

	b := varint.Append(bld.data, ref.Start, ref.End, int64(len(index.Blocks)))
	for _, block := range index.Blocks {
		ref.MaxTimestamp = max(ref.MaxTimestamp, block.MaxTimestamp)
		data := b[block.Position : block.Position+block.Bytes]
		b = varint.Append(b, block.Bytes, block.End, block.MaxTimestamp, int64(checksum(data)))
	}

	b = varint.Append(b, int64(len(index.Epochs)))
	for _, e := range index.Epochs {
		b = varint.Append(b, int64(e.Epoch), e.Start)
	}

	b = varint.Append(b, int64(len(aborted)))
	for _, a := range aborted {
		b = varint.Append(b, a.ProducerID, a.First, a.Last)
	}

	b = appendFooter(b, size, segmentMagic)
	ref.IndexBytes = int64(len(b) - size)
	ref.Digest = digest(b[size:])
	return b, ref
}

// ParseIndex decodes the last ref.IndexBytes bytes of a segment and verifies that they match ref.
func ParseIndex(ref Ref, suffix []byte) (*Index, error) {
	section, err := referencedSection(ref, suffix, segmentMagic)
	if err != nil {
		return nil, err
	}

	x, err := decodeIndex(section, ref.Bytes)
	if err == nil && (x.Start != ref.Start || x.End != ref.End) {
		return nil, corruptf("segment covers offsets [%d, %d), expected [%d, %d)", x.Start, x.End, ref.Start, ref.End)
	}
	return x, err
}

// ParseSegment verifies a complete segment and returns its index and its concatenated batches.
func ParseSegment(object []byte) (index *Index, batches []byte, err error) {
	section, err := metadataSection(object, segmentMagic)
	if err != nil {
		return nil, nil, err
	}

	batches = object[:len(object)-footerBytes-len(section)]
	index, err = decodeIndex(section, int64(len(batches)))
	if err != nil {
		return nil, nil, err
	}

	for _, k := range index.Blocks {
		if err := k.Verify(batches[k.Position : k.Position+k.Bytes]); err != nil {
			return nil, nil, err
		}
	}
	return index, batches, nil
}

// decodeIndex decodes the metadata section of a segment that has dataBytes of batches.
func decodeIndex(section []byte, dataBytes int64) (*Index, error) {
	d := &varint.Reader{Rest: section}
	index := &Index{Start: d.Int(), End: d.Int()}

	position, end := int64(0), index.Start
	for range d.Count(4) {
		k := Block{
			Position: position, Bytes: d.Int(), End: d.Int(), MaxTimestamp: d.Int(), Checksum: uint32(d.Int()),
		}
		if k.Bytes <= 0 || k.Bytes > math.MaxInt32 || k.End <= end {
			return nil, corruptf("invalid index entry for the block at position %d", position)
		}
		index.Blocks = append(index.Blocks, k)
		position += k.Bytes
		end = k.End
	}

	for range d.Count(2) {
		index.Epochs = append(index.Epochs, Epoch{Epoch: int32(d.Int()), Start: d.Int()})
	}
	for range d.Count(3) {
		index.Aborted = append(index.Aborted, Aborted{ProducerID: d.Int(), First: d.Int(), Last: d.Int()})
	}

	if d.Failed || len(d.Rest) > 0 || end > index.End || position != dataBytes {
		return nil, corruptf("segment index is malformed or does not match %d bytes of batches", dataBytes)
	}
	return index, nil
}

// Verify returns an error unless data is the block's content. Verified data consists of whole
// batches.
func (blk Block) Verify(data []byte) error {
	if int64(len(data)) != blk.Bytes || checksum(data) != blk.Checksum {
		return corruptf("checksum mismatch in the block at position %d", blk.Position)
	}

	for {
		b, rest, ok := batch.Next(data)
		isLast := len(rest) == 0
		if !ok || (isLast && b.NextOffset() != blk.End) {
			return corruptf("invalid batch in the block at position %d", blk.Position)
		}

		data = rest
		if isLast {
			return nil
		}
	}
}

// FindBlock returns the position in Blocks of the first block that ends after offset, or
// len(Blocks).
func (idx *Index) FindBlock(offset int64) int {
	return sort.Search(len(idx.Blocks), func(i int) bool { return idx.Blocks[i].End > offset })
}
