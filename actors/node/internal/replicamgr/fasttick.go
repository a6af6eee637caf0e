package replicamgr

const (
	// maxFastTickReplicas is the maximum number of replicas that receive every tick. When thousands
	// lose their leader together, ticking all of them would starve the elections of CPU.
	maxFastTickReplicas = 512
	// slotRotationTicks is the interval at which oversubscribed slots pass to other replicas. A
	// replica without quorum would otherwise hold its slot indefinitely.
	slotRotationTicks = 100
)

// fastTickSlots selects, round-robin, the replicas that receive every tick.
type fastTickSlots struct {
	first int // index of the first replica to be offered a slot
	next  int // index after the last replica that acquired a slot
	used  int
}

// startTick releases all slots, and rotates the start index if that is due.
func (h *fastTickSlots) startTick(tick uint64) {
	if !h.hasFreeSlot() && tick%slotRotationTicks == 0 {
		h.first = h.next
	}
	h.used = 0
}

// indexAt returns the index of the i-th of count replicas in visiting order.
func (h *fastTickSlots) indexAt(i, count int) int { return (h.first + i) % count }

func (h *fastTickSlots) hasFreeSlot() bool { return h.used < maxFastTickReplicas }

// acquire assigns a slot to the replica at index, even if the limit has been reached.
func (h *fastTickSlots) acquire(index int) {
	if h.hasFreeSlot() {
		h.next = index + 1
	}
	h.used++
}
