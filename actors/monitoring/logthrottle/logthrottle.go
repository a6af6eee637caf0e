// Package logthrottle limits repeated log lines by key, on the caller's clock. A single line on the
// system clock needs only rate.Sometimes.
package logthrottle

import (
	"hash/maphash"
	"sync"
	"time"
)

// maxKeys bounds the memory, because clients can control keys. A further key resets all limits.
const maxKeys = 4096

var seed = maphash.MakeSeed()

// Keyed limits the lines of each key separately. Keys must be comparable, and are not retained. The
// zero value is ready for concurrent use.
type Keyed struct {
	mu      sync.Mutex
	windows map[uint64]window // by key hash
}

type window struct {
	start             time.Time
	lines, suppressed int
}

// Allow reports whether to log a line of key, which it permits once per interval.
func (k *Keyed) Allow(now time.Time, key any, interval time.Duration) bool {
	allowed, _ := k.AllowN(now, key, interval, 1)
	return allowed
}

// AllowN permits n lines of key per interval. With a permitted line, it returns the number
// suppressed since the previous line.
func (k *Keyed) AllowN(now time.Time, key any, interval time.Duration, n int) (allowed bool, suppressed int) {
	hash := maphash.Comparable(seed, key)
	k.mu.Lock()
	defer k.mu.Unlock()

	w, known := k.windows[hash]
	if k.windows == nil || (!known && len(k.windows) >= maxKeys) {
		k.windows = make(map[uint64]window)
	}
	if !known || now.Sub(w.start).Abs() >= interval { // the clock can jump back
		w.start, w.lines = now, 0
	}

	if w.lines >= n {
		k.windows[hash] = window{start: w.start, lines: w.lines, suppressed: w.suppressed + 1}
		return false, 0
	}
	k.windows[hash] = window{start: w.start, lines: w.lines + 1}
	return true, w.suppressed
}
