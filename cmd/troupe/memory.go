package main

import (
	"log/slog"
	"os"
	"runtime/debug"
)

// mappedBytes is the allowance for the resident pages of the executable and the store's mapped
// files.
const mappedBytes = 96 << 20

// limitMemory sets Go's soft memory limit unless GOMEMLIMIT is set. It leaves room for mapped
// files, and 10% of bytes for other memory that Go does not track, such as kernel stacks and socket
// buffers.
func limitMemory(bytes int64, log *slog.Logger) {
	if bytes == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	debug.SetMemoryLimit(bytes - bytes/10 - min(mappedBytes, bytes/5))
	log.Info("applied memory budget", "limit_mib", bytes>>20)
}
