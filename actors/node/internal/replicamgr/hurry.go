package replicamgr

const (
	// mostHurried is how many replicas are told of every tick. Where thousands have lost their leader
	// together, the turns of all would take the processor from the elections of each.
	mostHurried = 512
	// placeTicks is after how many ticks others get these places if there are not enough: some
	// replicas have no leader for as long as the majority of their shard is gone.
	placeTicks = 100
)

// hurry has the places of the replicas that are told of every tick. They go round.
type hurry struct {
	first int // index of the replica that is asked first whether it needs one
	next  int // behind the last that took one
	taken int
}

// begin begins a tick.
func (h *hurry) begin(tick uint64) {
	if !h.free() && tick%placeTicks == 0 {
		h.first = h.next
	}
	h.taken = 0
}

// at returns the index of the replica that is asked as the i-th of all.
func (h *hurry) at(i, all int) int { return (h.first + i) % all }

func (h *hurry) free() bool { return h.taken < mostHurried }

// take gives the replica with an index a place, even if none is free.
func (h *hurry) take(index int) {
	if h.free() {
		h.next = index + 1
	}
	h.taken++
}
