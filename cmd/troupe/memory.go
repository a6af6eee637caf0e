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

	untrackedBytes := bytes / 10
	debug.SetMemoryLimit(bytes - untrackedBytes - min(mappedBytes, bytes/5))
	if os.Getenv("GOGC") == "" {
		maintainGCHeadroom(min(bytes/gcHeadroomDivisor, maxGCHeadroomBytes))
	}
	log.Info("applied memory budget", "limit_mib", bytes>>20)
}

// maintainGCHeadroom sets the heap target with gcPercent, now and after every collection. The soft
// memory limit takes precedence.
func maintainGCHeadroom(bytes int64) {
	// GOGC is a percentage of this sum.
	live := sumRuntimeMetrics("/gc/heap/live:bytes", "/gc/scan/stack:bytes", "/gc/scan/globals:bytes")
	scannable := sumRuntimeMetrics("/gc/scan/total:bytes")

	debug.SetGCPercent(gcPercent(live, scannable, bytes))
	runtime.AddCleanup(new(*byte), maintainGCHeadroom, bytes) // The next collection frees the object.
}

// gcPercent returns the GOGC value for the given bytes of live memory, of which scannable may
// contain pointers. It adds headroom to the heap target, which a constant GOGC could only do in
// proportion to the heap.
func gcPercent(live, scannable, headroom int64) int {
	const (
		minLiveBytes = 4 << 20 // the runtime's minimum heap size
		// baseBufferBytes is about the pointer-free memory of a busy node without a backlog.
		baseBufferBytes = 48 << 20
		// backlogGarbageDivisor still amortizes the cost of marking and sweeping the buffers.
		backlogGarbageDivisor = 4
	)
	live = max(live, minLiveBytes)

	// Go allows a byte of garbage per live byte to amortize scanning. Buffered records are not
	// scanned, so doubling a backlog of them would save little CPU time.
	backlog := max(live-scannable-baseBufferBytes, 0)
	garbage := live - backlog + backlog/backlogGarbageDivisor + headroom
	return int(100 * garbage / live)
}

func sumRuntimeMetrics(names ...string) (sum int64) {
	for _, name := range names {
		sample := []metrics.Sample{{Name: name}}
		metrics.Read(sample)
		sum += int64(sample[0].Value.Uint64())
	}
	return sum
}
