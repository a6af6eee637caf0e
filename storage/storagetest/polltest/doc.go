// Package polltest waits for conditions in tests. Tests in every layer may import it.
package polltest
