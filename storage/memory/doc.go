// Package memory implements storage.Store in memory. For tests and the simulator, it can simulate
// crashes that drop unsynced writes, and corrupt or lose entries. It is deterministic and starts no
// goroutines.
package memory
