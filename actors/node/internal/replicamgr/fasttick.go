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
func (s *fastTickSlots) startTick(tick uint64) {
	if !s.hasFreeSlot() && tick%slotRotationTicks == 0 {
		s.first = s.next
	}
	s.used = 0
}

// indexAt returns the index of the i-th of count replicas in visiting order.
func (s *fastTickSlots) indexAt(i, count int) int { return (s.first + i) % count }

func (s *fastTickSlots) hasFreeSlot() bool { return s.used < maxFastTickReplicas }

// acquire assigns a slot to the replica at index, even if the limit has been reached.
func (s *fastTickSlots) acquire(index int) {
	if s.hasFreeSlot() {
		s.next = index + 1
	}
	s.used++
}
