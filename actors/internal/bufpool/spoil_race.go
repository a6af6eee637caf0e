//go:build race

package bufpool

// Spoil writes over memory that is given back, in a program that is built with the race detector:
// whoever still reads it is found by that, and by what it reads.
func Spoil(b []byte) {
	for i := range b {
		b[i] = 0xdb
	}
}
