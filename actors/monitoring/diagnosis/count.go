package diagnosis

import "fmt"

// Count formats n with a regular noun, such as "1 partition" or "2 partitions".
func Count[T ~int | ~int32 | ~int64 | ~uint64](n T, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", n, noun)
}
