package world

import (
	"time"
	"unsafe"
)

// timeWithMonotonic builds a time.Time with independent wall and monotonic clock readings. Package
// time creates such values only in Now, so this writes the internal representation:
//
//	wall: hasMonotonic:1 | seconds since 1885:33 | nanoseconds:30
//	ext:  monotonic nanoseconds
func timeWithMonotonic(wall time.Time, monotonic time.Duration) (t time.Time) {
	words := (*[2]uint64)(unsafe.Pointer(&t))
	words[0] = 1<<63 | uint64(wall.Unix()-year1885)<<30 | uint64(wall.Nanosecond())
	words[1] = uint64(monotonic)
	return t
}

var year1885 = time.Date(1885, 1, 1, 0, 0, 0, 0, time.UTC).Unix()
