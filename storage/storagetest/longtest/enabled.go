//go:build long

package longtest

// Enabled reports whether the "long" build tag is set.
const Enabled = true
