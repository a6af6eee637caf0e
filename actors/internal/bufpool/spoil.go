//go:build !race

package bufpool

// Spoil does nothing but in a program that is built with the race detector, where it writes over
// memory that is given back.
func Spoil([]byte) {}
