package logreader

import (
	"slices"
	"sort"

	"github.com/troupe-mq/troupe/raft/partition"
)

// TailBytes is how much of a partition's committed end is kept in memory for consumers that are
// close behind, unless Tail.Limit says less.
const TailBytes = 1 << 20

// anchorBytes is how far apart the first known places of the log are, in bytes of entries;
// maxAnchors is how many there are at most. When they become too many, every second is forgotten
// and the distance doubles: who looks for a place reads an entry more.
const (
	anchorBytes = 256 << 10
	maxAnchors  = 2048
)

// heldShare is the part of a tail's limit that may be held besides, of chunks that were dropped.
const heldShare = 8

// chunk is an applied entry of records.
type chunk struct {
	index uint64
	base  int64 // offset of its first record
	next  int64 // offset behind its last
	time  int64 // largest timestamp of the log up to and including it
	data  []byte
}

// recent is a Tail as a Log shows it.
type recent struct {
	chunks  []chunk
	anchors []anchor
}

// anchor is a known place in the log.
type anchor struct {
	offset int64
	index  uint64
}

// Tail is the committed end of the log in memory, and the known places before it. The replica's
// actor owns it; what a Log shows is a slice of the same arrays, which is safe because elements
// behind a slice's end are only ever appended, never changed.
type Tail struct {
	Limit func() int // of the bytes, but for the newest entry; nil: TailBytes

	chunks  []chunk
	bytes   int
	dropped int // bytes of chunks that their array still holds
	anchors []anchor
	since   int // bytes since the last anchor
	apart   int // how far anchors are, 0 for anchorBytes
}

func (t *Tail) recent() recent {
	return recent{t.chunks[:len(t.chunks):len(t.chunks)], t.anchors[:len(t.anchors):len(t.anchors)]}
}

// Bytes is how much is in memory.
func (t *Tail) Bytes() int { return t.bytes }

// Push adds an applied entry and returns its header; false if it holds no records. next is the
// offset behind its last one.
func (t *Tail) Push(index uint64, data []byte, next int64) (partition.Header, bool) {
	h, ok, err := partition.ParseHeader(data)
	if !ok || err != nil || h.Kind != partition.KindRecords {
		return h, false
	}
	t.push(chunk{index: index, base: h.BaseOffset, next: next, time: h.MaxTimestamp, data: data})
	return h, true
}

func (t *Tail) push(c chunk) {
	t.anchor(c)
	t.chunks = append(t.chunks, c)
	t.bytes += len(c.data)
	limit := TailBytes
	if t.Limit != nil {
		limit = t.Limit()
	}
	drop := 0
	for left := t.bytes; left > limit && drop < len(t.chunks)-1; drop++ {
		left -= len(t.chunks[drop].data)
	}
	t.drop(drop, limit)
}

// drop lets the first n chunks go. What is left moves to an array of its own once the old one holds
// much that is dropped, which cannot be freed before.
func (t *Tail) drop(n, limit int) {
	if n == 0 {
		return
	}
	for _, c := range t.chunks[:n] {
		t.bytes -= len(c.data)
		t.dropped += len(c.data)
	}
	t.chunks = t.chunks[n:]
	if t.dropped > limit/heldShare || len(t.chunks) == cap(t.chunks) {
		t.chunks, t.dropped = append(make([]chunk, 0, 2*len(t.chunks)+8), t.chunks...), 0
	}
}

// anchor remembers where a chunk is if the last known place is far enough away.
func (t *Tail) anchor(c chunk) {
	t.since += len(c.data)
	if len(t.anchors) > 0 && t.since < max(t.apart, anchorBytes) {
		return
	}
	if len(t.anchors) == maxAnchors {
		t.thin()
	}
	t.anchors = append(t.anchors, anchor{c.base, c.index})
	t.since = 0
}

// thin forgets every second anchor. A Log may show the old array.
func (t *Tail) thin() {
	kept := make([]anchor, 0, maxAnchors)
	for i := 0; i < len(t.anchors); i += 2 {
		kept = append(kept, t.anchors[i])
	}
	t.anchors, t.apart = kept, 2*max(t.apart, anchorBytes)
}

// Trim drops what lies wholly below an offset: the log's start, or where a cleaning ended, whose
// records are elsewhere now.
func (t *Tail) Trim(start int64) {
	t.drop(sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i].next > start }), 0)
	t.trimAnchors(start)
}

// trimAnchors forgets the places below an offset but for the last, behind which it lies. What is
// left moves to an array of its own when most of the old one is unused.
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
