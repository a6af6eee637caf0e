package broker_test

import (
	"runtime"
	"testing"

	"github.com/troupe-mq/troupe/actors/broker"
)

// idleHeapBytes returns the live heap that a ready broker with a disk store adds to the process.
func idleHeapBytes(t *testing.T, cores int, memory int64) int64 {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
	liveBytes := func() int64 {
		var stats runtime.MemStats
		runtime.GC()
		runtime.GC() // A sync.Pool releases its objects in the second collection.
		runtime.ReadMemStats(&stats)
		return int64(stats.HeapAlloc + stats.StackInuse)
	}

	c := newConfig(1, t.TempDir())
	c.MemoryLimit = memory
	before := liveBytes()
	b, err := broker.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := b.Stop(t.Context()); err != nil {
			t.Error(err)
		}
	}()

	waitReady(t, b)
	return liveBytes() - before
}

// Budgets are limits, so a node must not allocate them in advance.
func TestIdleMemoryIsIndependentOfMachineSize(t *testing.T) {
	const maxExtraBytes = 8 << 20

	small := idleHeapBytes(t, 2, 256<<20)
	large := idleHeapBytes(t, 32, 64<<30)

	t.Logf("live heap: %d KiB on the small machine, %d KiB on the large machine", small>>10, large>>10)
	if extra := large - small; extra > maxExtraBytes {
		t.Errorf("32 cores and 64 GiB add %d bytes to an idle node, want at most %d", extra, maxExtraBytes)
	}
}
