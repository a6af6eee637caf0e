//go:build !unix

package server

// descriptorLimit returns 0 because the limit is unknown on this platform.
func descriptorLimit() int { return 0 }
