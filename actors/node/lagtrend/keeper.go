package lagtrend

import (
	"crypto/sha256"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"
)

// Group is one of which a series is kept: its name, and the partitions that were measured. Who
// may see only some of them has a series of their own. JSON between nodes.
type Group struct {
	Name string `json:"Name"`
	In   []byte `json:"In"` // made of the partitions
}

// Of makes a Group of the names of the partitions that were measured, in any order.
func Of(name string, partitions []string) Group {
	slices.Sort(partitions)
	// quoted, so that no others are written alike
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", partitions))
	return Group{name, sum[:]}
}

func (g Group) key() string { return string(g.In) + g.Name }

// Keeper has the series of many groups. The zero value is empty. Safe for any goroutine.
type Keeper struct {
	mu   sync.Mutex
	of   map[string]*kept
	full int64 // until then no series makes room for another one: ms since the epoch
}

type kept struct {
	Series
	apart int64 // ms
}

// mostSeries is how many a keeper has, at 2 KiB each.
const mostSeries = 2000

// lively is for how long a series stays after its last point, in ms, whoever else wants the room.
// If more groups are measured in turn than there is room for, each would else push out the one
// that comes next, and none would ever have two points.
const lively = 5 * 60 * 1000

// Add notes how far a group is behind, and returns its series. It is new if nothing was known. If
// there is no room for it, it has this point only and is not kept.
func (k *Keeper) Add(g Group, now time.Time, records int64) (s Series, isNew bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	one := k.of[g.key()]
	if isNew = one == nil; isNew {
		one = &kept{apart: nearest}
		if k.hasRoom(now.UnixMilli()) {
			k.of[g.key()] = one
		}
	}
	one.Series, one.apart = one.add(Point{now.UnixMilli(), records}, one.apart)
	return slices.Clone(one.Series), isNew
}

// hasRoom reports whether another series can be kept, if need be in place of the one that was
// added to least lately.
func (k *Keeper) hasRoom(now int64) bool {
	if k.of == nil {
		k.of = make(map[string]*kept)
	}
	if len(k.of) < mostSeries {
		return true
	}
	if now < k.full {
		return false // without a look at each, for each group that there is no room for
	}
	oldest, since := k.oldest()
	if k.full = since + lively; now < k.full {
		return false
	}
	delete(k.of, oldest)
	return true
}

// oldest is the series that was added to least lately, and when that was.
func (k *Keeper) oldest() (oldest string, since int64) {
	since = math.MaxInt64
	for key, s := range k.of {
		if at := s.Series[len(s.Series)-1].At; at < since {
			oldest, since = key, at
		}
	}
	return oldest, since
}

// Read returns the series of a group, nil if there is none.
func (k *Keeper) Read(g Group) Series {
	k.mu.Lock()
	defer k.mu.Unlock()
	if one := k.of[g.key()]; one != nil {
		return slices.Clone(one.Series)
	}
	return nil
}

// Precede puts what somebody else knows of a group before what is known here, and returns the
// whole. Of a group for which there was no room that is all there is.
func (k *Keeper) Precede(g Group, earlier Series) Series {
	k.mu.Lock()
	defer k.mu.Unlock()
	one := k.of[g.key()]
	if one == nil {
		return earlier
	}
	later := one.Series
	one.Series, one.apart = nil, nearest
	for _, p := range append(earlier, later...) {
		one.Series, one.apart = one.add(p, one.apart)
	}
	return slices.Clone(one.Series)
}
