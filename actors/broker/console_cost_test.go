//go:build !race

package broker_test

import (
	"math"
	"runtime"
	"testing"
	"time"
)

// What a page takes for topics that it does not show is little, or nothing. Memory stands for the
// time that BenchmarkConsole measures: it is the same however busy the machine is.
func TestPagesTakeLittleForOtherTopics(t *testing.T) {
	const more = 2000
	c := newCrowd(t)
	few := make([]int64, len(crowdPages))
	for i, page := range crowdPages {
		few[i] = math.MaxInt64
		for range 10 { // the first makes connections
			few[i] = min(few[i], c.allocatedFor(t, page.path))
		}
	}
	c.grow(t, c.topics+more)
	end := time.Now().Add(patience) // new replicas are idle after some heartbeats
	for i, page := range crowdPages {
		each := int64(math.MaxInt64)
		for tries := 0; each > page.bytes && (tries < 10 || time.Now().Before(end)); tries++ {
			each = min(each, (c.allocatedFor(t, page.path)-few[i])/more)
		}
		if each > page.bytes {
			t.Errorf("/%s allocates %d bytes for each topic, at most %d: BenchmarkConsole with -memprofile says where", page.path, each, page.bytes)
		}
	}
}

// allocatedFor is how many bytes the process allocates while a page is made.
func (c *crowd) allocatedFor(t *testing.T, path string) int64 {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	look(t, c.Broker, "/console/"+path)
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}
