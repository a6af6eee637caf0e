package sim

import (
	"os"
	"runtime"
	"runtime/debug"
)

// gcPercent is the GOGC value for simulations. With the default of 100, their short-lived
// allocations spend a quarter of the CPU time in GC.
const gcPercent = 400

// reduceGCFrequency applies gcPercent unless GOGC is set.
func reduceGCFrequency() (restore func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(gcPercent)
	return func() { debug.SetGCPercent(before) }
}

// ballastBytes is the size of an untouched allocation in each worker. Without it, the small live
// heap causes frequent collections and page faults.
const ballastBytes = 64 << 20

// tuneWorkerRuntime allocates the ballast and sets GOMAXPROCS to 1. A simulation is
// single-threaded, so additional threads would only take CPU time from other workers.
func tuneWorkerRuntime() (restore func()) {
	before := runtime.GOMAXPROCS(1)
	ballast := make([]byte, ballastBytes)
	return func() {
		runtime.KeepAlive(ballast)
		runtime.GOMAXPROCS(before)
	}
}
