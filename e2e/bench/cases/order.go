package cases

import "slices"

// runOrder rotates and periodically reverses all to remove ordering bias between rounds. Three
// items cover all six permutations in six rounds. An even number of items is reversed only after a
// full rotation; otherwise half would never run first.
func runOrder[T any](all []T, round int) []T {
	first := round % max(len(all), 1)
	if len(all) > 0 && len(all)%2 == 0 {
		round /= len(all)
	}
	rotated := slices.Concat(all[first:], all[:first])
	if round%2 == 1 {
		slices.Reverse(rotated)
	}
	return rotated
}
