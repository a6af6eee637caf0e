package logreader

import (
	"slices"
	"sort"

	"github.com/troupe-mq/troupe/raft/partition"
)

// TailBytes is the default size of a partition's cache of recent committed records.
const TailBytes = 1 << 20

// anchorBytes is the initial spacing of the sparse offset index. When the index reaches maxAnchors,
// every second anchor is dropped and the spacing doubles, which adds one read per lookup.
const (
	anchorBytes = 256 << 10
	maxAnchors  = 2048
)

// evictedSlackDivisor limits evicted but still referenced data to this fraction of the cache limit.
const evictedSlackDivisor = 8

// chunk is a cached log entry that contains records.
type chunk struct {
	index        uint64
	base         int64 // offset of its first record
	next         int64 // offset after its last record
	maxTimestamp int64 // running maximum through this entry
	data         []byte
}

// tailSnapshot is the immutable view of a Tail held by a Log.
type tailSnapshot struct {
	chunks  []chunk
	anchors []anchor
}

// anchor maps an offset to its log index.
type anchor struct {
	offset int64
	index  uint64
}

// Tail caches the most recent committed entries and maintains a sparse offset index. It is owned by
// the replica actor. Published Logs share its arrays, which is safe because they are append-only.
type Tail struct {
	Limit func() int // bytes; the newest entry may exceed it; nil means TailBytes

	chunks           []chunk
	bytes            int
	dropped          int    // evicted bytes still referenced by the backing array
	expireThrough    uint64 // last index that the next Expire evicts
	anchors          []anchor
	bytesSinceAnchor int
	anchorInterval   int // in bytes; 0 means anchorBytes
}

func (t *Tail) snapshot() tailSnapshot {
	return tailSnapshot{chunks: slices.Clip(t.chunks), anchors: slices.Clip(t.anchors)}
}

// Bytes returns the size of the cached entries.
func (t *Tail) Bytes() int { return t.bytes }

// Push indexes an applied entry and returns its header, or false if it has no records. next is the
// offset after its last record. If cache is false, the cache is emptied, because it must not have
// gaps.
func (t *Tail) Push(index uint64, data []byte, next int64, cache bool) (partition.Header, bool) {
	h, ok, err := partition.ParseHeader(data)
	if !ok || err != nil || h.Kind != partition.KindRecords {
		return h, false
	}

	c := chunk{index: index, base: h.BaseOffset, next: next, maxTimestamp: h.MaxTimestamp, data: data}
	if cache {
		t.push(c)
	} else {
		t.maybeAddAnchor(c)
		t.evictOldest(len(t.chunks), 0)
	}
	return h, true
}

// Expire evicts the entries that were already cached at the previous call.
func (t *Tail) Expire() {
	if len(t.chunks) == 0 {
		return
	}

	n := sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i].index > t.expireThrough })
	t.expireThrough = t.chunks[len(t.chunks)-1].index
	t.evictOldest(n, 0)
}

func (t *Tail) push(c chunk) {
	t.maybeAddAnchor(c)
	t.chunks = append(t.chunks, c)
	t.bytes += len(c.data)

	limit := TailBytes
	if t.Limit != nil {
		limit = t.Limit()
	}

	drop := 0
	for remaining := t.bytes; remaining > limit && drop < len(t.chunks)-1; drop++ {
		remaining -= len(t.chunks[drop].data)
	}
	t.evictOldest(drop, limit)
}

// evictOldest removes the first n chunks. It reallocates the slice when the backing array pins too
// much evicted data.
func (t *Tail) evictOldest(n, limit int) {
	if n == 0 {
		return
	}

	for _, c := range t.chunks[:n] {
		t.bytes -= len(c.data)
		t.dropped += len(c.data)
	}
	t.chunks = t.chunks[n:]

	if len(t.chunks) == 0 {
		t.chunks = nil
		t.dropped = 0
	} else if t.dropped > limit/evictedSlackDivisor || len(t.chunks) == cap(t.chunks) {
		t.chunks = append(make([]chunk, 0, 2*len(t.chunks)+8), t.chunks...)
		t.dropped = 0
	}
}

// maybeAddAnchor indexes c if enough bytes were appended since the last anchor.
func (t *Tail) maybeAddAnchor(c chunk) {
	t.bytesSinceAnchor += len(c.data)
	if len(t.anchors) > 0 && t.bytesSinceAnchor < max(t.anchorInterval, anchorBytes) {
		return
	}

	if len(t.anchors) == maxAnchors {
		t.halveAnchors()
	}
	t.anchors = append(t.anchors, anchor{offset: c.base, index: c.index})
	t.bytesSinceAnchor = 0
}

// halveAnchors drops every second anchor. It allocates a new array because published Logs share the
// old array.
func (t *Tail) halveAnchors() {
	retained := make([]anchor, 0, maxAnchors)
	for i := 0; i < len(t.anchors); i += 2 {
		retained = append(retained, t.anchors[i])
	}

	t.anchors = retained
	t.anchorInterval = 2 * max(t.anchorInterval, anchorBytes)
}

// Trim evicts the entries entirely below start, which is the log start offset or the end of the
// compacted range.
func (t *Tail) Trim(start int64) {
	n := sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i].next > start })
	t.evictOldest(n, 0)
	t.trimAnchors(start)
}

// trimAnchors drops all but the last anchor at or below start. It reallocates the slice if most of
// it was dropped.
func (t *Tail) trimAnchors(start int64) {
	if len(t.anchors) < 2 || t.anchors[1].offset > start {
		return
	}

	drop := sort.Search(len(t.anchors), func(i int) bool { return t.anchors[i].offset > start }) - 1
	rest := t.anchors[drop:]
	if drop > len(rest) {
		rest = slices.Clone(rest)
	}
	t.anchors = rest
}
