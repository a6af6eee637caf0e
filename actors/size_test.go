package actors

import (
	"runtime"
	"testing"
)

// An empty system must be small, because a host may run several nodes and a test may run a hundred.
func TestEmptySystemMemoryUsage(t *testing.T) {
	const maxBytes, systems = 1 << 20, 8
	heap := func() uint64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before, all := heap(), make([]*System, systems)
	for i := range all {
		all[i] = NewSystem(Options{})
	}
	if each := (int64(heap()) - int64(before)) / systems; each > maxBytes {
		t.Errorf("empty system uses %d bytes, want at most %d", each, maxBytes)
	}
	runtime.KeepAlive(all)
}
