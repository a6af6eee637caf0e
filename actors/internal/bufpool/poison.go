//go:build !race

package bufpool

// Poison overwrites released memory in race builds. In this build it is a no-op.
func Poison([]byte) {}
