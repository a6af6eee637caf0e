// Package varint reads and writes the sequences of variable-length integers in stored and wire
// formats.
package varint
