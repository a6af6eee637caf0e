package partition

import "encoding/binary"

// releaseBytes is the size of a KindTrim entry that carries a reclaimable index.
const releaseBytes = HeaderBytes + 8

// StageRelease stages an entry that raises Reclaimable to index on every replica. The partition
// tracks only segment boundaries, so the caller must read the log to verify that no entry up to
// index contains live records. It does nothing on a follower, or if index is already reclaimable or
// not yet applied.
func (p *Partition) StageRelease(index uint64) {
	if p.staged == nil || index <= p.Reclaimable() || index > p.index {
		return
	}

	p.staged.finishEntry()
	entry := make([]byte, HeaderBytes, releaseBytes)
	Header{Kind: KindTrim, BaseOffset: p.start, MaxTimestamp: p.staged.maxTime}.encodeTo(entry)
	p.staged.done = append(p.staged.done, binary.BigEndian.AppendUint64(entry, index))
}
