package main

import (
	"log/slog"
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// mappedBytes is the allowance for the resident pages of the executable and the store's mapped
// files.
const mappedBytes = 96 << 20

// The heap may grow by 1/gcHeadroomDivisor of the memory budget, up to maxGCHeadroomBytes, beyond
// Go's default target. Otherwise, bulk writes to a node with a small live heap cause frequent
// collections.
const (
	gcHeadroomDivisor  = 32
	maxGCHeadroomBytes = 64 << 20
)

// limitMemory configures the garbage collector for a budget, unless GOMEMLIMIT is set. The soft
// limit leaves room for mapped files, and 10% of bytes for other memory that Go does not track,
// such as kernel stacks and socket buffers.
func limitMemory(bytes int64, log *slog.Logger) {
	if bytes == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	debug.SetMemoryLimit(bytes - bytes/10 - min(mappedBytes, bytes/5))
	if os.Getenv("GOGC") == "" {
		maintainGCHeadroom(min(bytes/gcHeadroomDivisor, maxGCHeadroomBytes))
	}
	log.Info("applied memory budget", "limit_mib", bytes>>20)
}

// maintainGCHeadroom raises the heap target by about the given bytes, now and after every
// collection. The soft memory limit takes precedence. A constant GOGC would also enlarge large
// heaps proportionally.
func maintainGCHeadroom(bytes int64) {
	const minBaseBytes = 4 << 20 // the runtime's minimum heap size

	// GOGC is a percentage of the sum of these values.
	samples := []metrics.Sample{
		{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}, {Name: "/gc/scan/globals:bytes"},
	}
	metrics.Read(samples)
	var base int64
	for _, s := range samples {
		base += int64(s.Value.Uint64())
	}
	debug.SetGCPercent(int(100 + 100*bytes/max(base, minBaseBytes)))
	runtime.AddCleanup(new(*byte), maintainGCHeadroom, bytes) // The next collection frees the object.
}
