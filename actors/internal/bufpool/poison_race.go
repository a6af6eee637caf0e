//go:build race

package bufpool

// Poison overwrites released memory, so that a use after release triggers the race detector or
// reads invalid data.
func Poison(b []byte) {
	for i := range b {
		b[i] = 0xdb
	}
}
