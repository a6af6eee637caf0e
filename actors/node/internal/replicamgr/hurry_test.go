package replicamgr

import "testing"

// Replicas that need a place among the hurried for ever do not keep the others from having one, and
// as long as there are enough places everybody keeps its own.
func TestPlacesGoRound(t *testing.T) {
	for replicas, want := range map[int]int{mostHurried: 4 * placeTicks, 4 * mostHurried: placeTicks, 3*mostHurried + 1: placeTicks} {
		var h hurry
		had := make([]int, replicas)
		for tick := range uint64(4 * placeTicks) {
			h.begin(tick)
			for i := range replicas {
				if at := h.at(i, replicas); h.free() {
					h.take(at)
					had[at]++
				}
			}
		}
		for i, n := range had {
			if n < want {
				t.Fatalf("replica %d of %d was told of %d ticks out of %d, want %d", i, replicas, n, 4*placeTicks, want)
			}
		}
	}
}
