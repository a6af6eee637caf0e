// Package ordering provides comparison functions that the standard package cmp lacks.
package ordering

// TrueFirst is a comparison function that orders true before false.
func TrueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
