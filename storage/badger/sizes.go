package badger

import (
	"sort"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// sizeTracker tracks the bytes of live entries and checkpoints for Usage. It is owned by the
// writer.
type sizeTracker struct {
	replicas map[storage.ReplicaID]*replicaSize
	total    int64
	// inBadger and inExtents are the sizes of the indexed packs.
	inBadger, inExtents int64
}

// addPack accounts for a new pack if sign is 1, and for a deleted pack if it is -1.
func (t *sizeTracker) addPack(p packRef, sign int64) {
	if p.isExtent() {
		t.inExtents += sign * int64(p.bytes)
	} else {
		t.inBadger += sign * int64(p.bytes)
	}
}

// replicaSize holds the sizes of one replica's logs and checkpoint.
type replicaSize struct {
	generation uint32 // generation of log
	log, next  sizeIndex
	checkpoint int64
	counted    int64 // bytes included in sizeTracker.total
}

// forReplica returns the sizes of replica r, creating them or switching them to generation as
// needed.
func (t *sizeTracker) forReplica(r storage.ReplicaID, generation uint32) *replicaSize {
	size := t.replicas[r]
	switch {
	case size == nil:
		size = &replicaSize{generation: generation}
		t.replicas[r] = size
	case generation == size.generation+1:
		size.generation = generation
		size.log = size.next
		size.next = sizeIndex{}
	case generation != size.generation:
		size.generation = generation
		size.log = sizeIndex{}
		size.next = sizeIndex{}
	}
	return size
}

// updateTotal recomputes the replica's contribution to the total.
func (t *sizeTracker) updateTotal(r storage.ReplicaID, h replicaRecord) {
	size := t.replicas[r]
	if size != nil {
		t.total -= size.counted
	}

	if !h.Known {
		delete(t.replicas, r)
		return
	}

	size = t.forReplica(r, h.State.Generation)
	size.log.trim(h.State.Start.Index)
	logBytes := size.log.bytesBetween(h.State.Start.Index, h.State.Last.Index)
	nextBytes := size.next.bytesBetween(h.State.Next.Start.Index, h.State.Next.Last.Index)
	size.counted = logBytes + nextBytes + size.checkpoint
	t.total += size.counted
}

// sizeIndex estimates the byte size of log ranges by linear interpolation between cumulative
// samples. The last sample is at the end of the log.
type sizeIndex struct{ samples []sizeSample }

// sizeSample is the cumulative entry size up to and including index.
type sizeSample struct {
	index uint64
	bytes int64
}

const (
	maxSizeSamples   = 64       // per log
	minSampleSpacing = 64 << 10 // in bytes; does not apply to the last sample
)

// addEntries appends entries, replacing any at the same or higher indexes.
func (s *sizeIndex) addEntries(entries []*raftpb.Entry) {
	for _, e := range entries {
		s.add(e.GetIndex(), int64(len(e.Data)))
	}
}

func (s *sizeIndex) add(index uint64, bytes int64) { s.addRange(index, index, bytes) }

// addIndex appends the entries that other describes.
func (s *sizeIndex) addIndex(other *sizeIndex) {
	for i := 1; i < len(other.samples); i++ {
		a, b := other.samples[i-1], other.samples[i]
		s.addRange(a.index+1, b.index, b.bytes-a.bytes)
	}
}

// addRange appends the entries [index, last] with the given total size.
func (s *sizeIndex) addRange(index, last uint64, bytes int64) {
	s.truncate(index - 1)
	n := len(s.samples)
	if n == 0 || s.samples[n-1].index < index-1 { // a gap means that the log was reset
		s.samples = append(s.samples[:0], sizeSample{index: index - 1})
		n = 1
	}

	end := sizeSample{index: last, bytes: s.samples[n-1].bytes + bytes}
	if n > 1 && s.samples[n-1].bytes-s.samples[n-2].bytes < s.sampleSpacing() {
		s.samples[n-1] = end
		return
	}

	s.samples = append(s.samples, end)
	if len(s.samples) > maxSizeSamples {
		s.downsample()
	}
}

// sampleSpacing returns the target bytes between samples. It grows with the log, which bounds both
// memory and relative error.
func (s *sizeIndex) sampleSpacing() int64 {
	total := s.samples[len(s.samples)-1].bytes - s.samples[0].bytes
	return max(minSampleSpacing, total/(maxSizeSamples/2))
}

// downsample drops samples that are closer together than sampleSpacing.
func (s *sizeIndex) downsample() {
	step := s.sampleSpacing()
	last := s.samples[len(s.samples)-1]

	kept := s.samples[:1]
	for _, sample := range s.samples[1 : len(s.samples)-1] {
		if sample.bytes-kept[len(kept)-1].bytes >= step {
			kept = append(kept, sample)
		}
	}
	s.samples = append(kept, last)
}

// truncate removes the entries above index.
func (s *sizeIndex) truncate(index uint64) {
	n := len(s.samples)
	switch {
	case n == 0 || s.samples[n-1].index <= index:
		return
	case s.samples[0].index > index:
		s.samples = s.samples[:0]
		return
	}

	end := sizeSample{index: index, bytes: s.bytesUpTo(index)}
	at := sort.Search(n, func(i int) bool { return s.samples[i].index >= index })
	s.samples = append(s.samples[:at], end)
}

// trim drops the samples that are unnecessary for a log that starts after index.
func (s *sizeIndex) trim(index uint64) {
	at := sort.Search(len(s.samples), func(i int) bool { return s.samples[i].index > index })
	if at > 1 {
		s.samples = append(s.samples[:0], s.samples[at-1:]...)
	}
}

// bytesBetween returns the estimated size of the entries in (from, to].
func (s *sizeIndex) bytesBetween(from, to uint64) int64 { return s.bytesUpTo(to) - s.bytesUpTo(from) }

// bytesUpTo returns the estimated cumulative size at index, clamped to the sampled range.
func (s *sizeIndex) bytesUpTo(index uint64) int64 {
	n := len(s.samples)
	at := sort.Search(n, func(i int) bool { return s.samples[i].index >= index })
	switch {
	case n == 0:
		return 0
	case at == n:
		return s.samples[n-1].bytes
	case at == 0:
		return s.samples[0].bytes
	}

	a, b := s.samples[at-1], s.samples[at]
	return a.bytes + int64(float64(b.bytes-a.bytes)*float64(index-a.index)/float64(b.index-a.index))
}
