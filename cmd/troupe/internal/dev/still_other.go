//go:build !linux

package dev

// runs cannot be told here: a child is taken to stand still once it was sent the signal.
func runs(int) bool { return false }
