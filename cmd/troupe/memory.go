package main

import (
	"log/slog"
	"os"
	"runtime/debug"
)

// limitMemory sets Go's soft memory limit to 90% of bytes unless GOMEMLIMIT is set. The remainder
// covers memory that Go does not track, such as kernel stacks and socket buffers.
func limitMemory(bytes int64, log *slog.Logger) {
	if bytes == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	debug.SetMemoryLimit(bytes - bytes/10)
	log.Info("applied memory budget", "limit_mib", bytes>>20)
}
