package replicamgr

import "testing"

// Replicas that always need a slot do not starve other replicas. With enough slots, every replica
// receives every tick.
func TestFastTickSlotsRotate(t *testing.T) {
	for replicas, want := range map[int]int{
		maxFastTickReplicas:       4 * slotRotationTicks,
		4 * maxFastTickReplicas:   slotRotationTicks,
		3*maxFastTickReplicas + 1: slotRotationTicks,
	} {
		var h fastTickSlots
		ticks := make([]int, replicas)
		for tick := range uint64(4 * slotRotationTicks) {
			h.startTick(tick)
			for i := range replicas {
				if index := h.indexAt(i, replicas); h.hasFreeSlot() {
					h.acquire(index)
					ticks[index]++
				}
			}
		}
		for i, n := range ticks {
			if n < want {
				t.Fatalf("replica %d of %d received %d of %d ticks, want %d", i, replicas, n, 4*slotRotationTicks, want)
			}
		}
	}
}
