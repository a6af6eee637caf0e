//go:build !race

package broker_test

import (
	"math"
	"runtime"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Pages allocate little for topics that they do not display. Allocation is a proxy for the latency
// that BenchmarkConsole measures, but does not depend on machine load.
func TestConsoleAllocationsPerTopic(t *testing.T) {
	longtest.Require(t)
	const extraTopics = 2000
	c := newManyTopicsBroker(t)
	baseline := make([]int64, len(pageAllocationBudgets))
	for i, page := range pageAllocationBudgets {
		baseline[i] = math.MaxInt64
		for range 10 { // the first request opens connections
			baseline[i] = min(baseline[i], c.measurePageAllocations(t, page.path))
		}
	}
	c.createTopicsUpTo(t, c.topics+extraTopics)
	deadline := polltest.Deadline() // new replicas become idle after a few heartbeats
	for i, page := range pageAllocationBudgets {
		perTopic := int64(math.MaxInt64)
		for tries := 0; perTopic > page.bytes && (tries < 10 || time.Now().Before(deadline)); tries++ {
			perTopic = min(perTopic, (c.measurePageAllocations(t, page.path)-baseline[i])/extraTopics)
		}
		if perTopic > page.bytes {
			t.Errorf("/%s allocates %d bytes per topic, want at most %d; profile BenchmarkConsole with -memprofile",
				page.path, perTopic, page.bytes)
		}
	}
}

// measurePageAllocations returns the bytes that the process allocates while serving a page.
func (b *manyTopicsBroker) measurePageAllocations(t *testing.T, path string) int64 {
	t.Helper()
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	getPage(t, b.Broker, "/console/"+path)
	runtime.ReadMemStats(&after)
	return int64(after.TotalAlloc - before.TotalAlloc)
}
