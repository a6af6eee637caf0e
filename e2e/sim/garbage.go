package sim

import (
	"os"
	"runtime"
	"runtime/debug"
)

// garbage is how much of it there may be, in percent of what is in use, before it is collected. A
// world makes much and keeps little: with Go's 100 a quarter of the time would go there.
const garbage = 400

// collectSeldom lets more garbage lie until it is told to stop that, unless the environment says
// how much there may be.
func collectSeldom() (stop func()) {
	if os.Getenv("GOGC") != "" {
		return func() {}
	}
	before := debug.SetGCPercent(garbage)
	return func() { debug.SetGCPercent(before) }
}

// ballast is memory that a worker holds and never touches. Most worlds keep a few megabytes, and
// would be collected many times a second; their pages would go back to the kernel and come again.
const ballast = 64 << 20

// dedicate fits this process to running worlds and nothing else, until it is told to stop that. A
// world is one goroutine at a time: a second processor would only look for work, and is another
// worker's.
func dedicate() (stop func()) {
	before, held := runtime.GOMAXPROCS(1), make([]byte, ballast)
	return func() {
		runtime.KeepAlive(held)
		runtime.GOMAXPROCS(before)
	}
}
