//go:build !linux

package files

// Identity returns "", because this platform's copying tools can preserve the creation time.
func Identity(string) string { return "" }
