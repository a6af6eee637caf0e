package lagtrend

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Group identifies a series by consumer group and set of measured partitions, so a user who may see
// only some partitions gets a separate series. It is sent between nodes as JSON.
type Group struct {
	Name           string `json:"Name"`
	PartitionsHash []byte `json:"PartitionsHash"` // SHA-256 of the sorted partition names
}

// NewGroup returns the Group for a consumer group and its measured partitions. It sorts partitions
// in place.
func NewGroup(name string, partitions []string) Group {
	slices.Sort(partitions)
	// Quoting makes the encoding unambiguous.
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", partitions))
	return Group{Name: name, PartitionsHash: sum[:]}
}

// key returns a fixed-size map key, because clients control the length of group names.
func (g Group) key() string {
	sum := sha256.Sum256([]byte(string(g.PartitionsHash) + g.Name))
	return string(sum[:])
}

// History stores the lag series of many groups. The zero value is empty. It is safe for concurrent
// use.
type History struct {
	mu        sync.Mutex
	series    map[string]*entry
	fullUntil int64 // no series can be evicted before this Unix millisecond time
}

type entry struct {
	Series
	spacing int64 // minimum milliseconds between points
}

// maxSeries is the capacity of a History. A series uses about 2 KiB.
const maxSeries = 2000

// minRetentionMS protects a series from eviction after its last update. Otherwise, cycling through
// more than maxSeries groups would evict each series before it got a second point.
const minRetentionMS = 5 * 60 * 1000

// Add records a group's lag and returns a copy of its series and whether it is new. If the History
// is full, the returned single-point series is not stored.
func (h *History) Add(g Group, now time.Time, records int64) (s Series, isNew bool) {
	h.mu.Lock()
	defer h.mu.Unlock()

	e := h.series[g.key()]
	isNew = e == nil
	if isNew {
		e = &entry{spacing: initialSpacingMS}
		if h.ensureCapacity(now.UnixMilli()) {
			h.series[g.key()] = e
		}
	}

	e.Series, e.spacing = e.add(Point{At: now.UnixMilli(), Records: records}, e.spacing)
	return slices.Clone(e.Series), isNew
}

// ensureCapacity reports whether another series fits, evicting the least recently updated series if
// allowed.
func (h *History) ensureCapacity(now int64) bool {
	if h.series == nil {
		h.series = make(map[string]*entry)
	}

	if len(h.series) < maxSeries {
		return true
	}
	if now < h.fullUntil {
		return false // avoids a full scan for every rejected group
	}

	oldest, since := h.leastRecentlyUpdated()
	h.fullUntil = since + minRetentionMS
	if now < h.fullUntil {
		return false
	}

	delete(h.series, oldest)
	return true
}

// leastRecentlyUpdated returns the key and last update time of the stalest series.
func (h *History) leastRecentlyUpdated() (oldest string, since int64) {
	since = math.MaxInt64
	for key, s := range h.series {
		if at := s.Series[len(s.Series)-1].At; at < since {
			oldest, since = key, at
		}
	}
	return oldest, since
}

// Read returns a copy of a group's series, or nil.
func (h *History) Read(g Group) Series {
	h.mu.Lock()
	defer h.mu.Unlock()
	if e := h.series[g.key()]; e != nil {
		return slices.Clone(e.Series)
	}
	return nil
}

// Prepend replaces the start of a group's series with points from another source and returns the
// result. If the group is not stored, it returns earlier.
func (h *History) Prepend(g Group, earlier Series) Series {
	h.mu.Lock()
	defer h.mu.Unlock()

	e := h.series[g.key()]
	if e == nil {
		return earlier
	}

	later := e.Series
	e.Series = nil
	e.spacing = initialSpacingMS
	for _, p := range append(earlier, later...) {
		e.Series, e.spacing = e.add(p, e.spacing)
	}
	return slices.Clone(e.Series)
}
