package raft

import (
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// logPin retains the log prefix for a replica that was sent a snapshot and may download its log.
type logPin struct {
	from      uint64 // first index that the replica still needs
	expiresAt uint64 // in ticks
}

// pinTimeoutTicks is the time after which a pin expires unless the replica requests chunks. A
// waiting download repeats its request much sooner (see chunkPollTicks).
const pinTimeoutTicks = 50

// pinFloorTicks is the interval at which pinFloor advances. Pins delay the reclamation of an entry by
// at least one interval and at most two, which lets a new download get ahead of retention.
const pinFloorTicks = 50

// pinFloor limits the entries that pins retain, so that a slow download cannot fill the disk. A
// download below the floor has received only obsolete entries. Its pin is ignored and expires, and it
// restarts at the new log start. All pins share the floor, because separate limits would allow
// overlapping downloads to retain the same entries indefinitely.
type pinFloor struct {
	index      uint64 // highest index that no pin retains
	next       uint64 // reclaimable index at the last advance
	advancesAt uint64 // in ticks
}

// setPin retains the log from the given index for a replica.
func (r *Replica) setPin(to storage.ReplicaID, from uint64) {
	if r.pins == nil {
		r.pins = make(map[storage.ReplicaID]logPin)
	}
	r.pins[to] = logPin{from: from, expiresAt: r.tracker.now + pinTimeoutTicks}
}

// unpin releases a replica's pin and schedules reclamation, because an idle partition may have no
// later write to trigger it.
func (r *Replica) unpin(to storage.ReplicaID) {
	delete(r.pins, to)
	r.updateReclaimPending()
}

// RenewLogPin records that a replica requested the log from index next. A download that waits for
// the link or a throttle retains its pin, so only the pinFloor limits the cost of a slow download.
func (r *Replica) RenewLogPin(to storage.ReplicaID, next uint64) {
	isCompacted := next <= r.state.Start.Index
	if !isCompacted {
		r.setPin(to, next)
	}
}

// tickPins advances the pin floor and expires pins.
func (r *Replica) tickPins() {
	if len(r.pins) == 0 {
		return // fast path
	}

	if f := r.pinFloor; f.advancesAt <= r.tracker.now {
		r.pinFloor = pinFloor{
			index:      f.next,
			next:       max(f.next, r.reclaimableIndex()),
			advancesAt: r.tracker.now + pinFloorTicks,
		}
		r.updateReclaimPending()
	}

	// The order of map iteration is random, which would make simulations irreproducible.
	for _, to := range slices.Sorted(maps.Keys(r.pins)) {
		if r.pins[to].expiresAt <= r.tracker.now {
			r.unpin(to)
		}
	}
}

// RetainLog suspends or resumes the reclamation of entries, so that a local reader can use an older
// view of the log. Unlike a pin, it has no timeout. It is not persisted.
func (r *Replica) RetainLog(on bool) {
	r.retainsLog = on
	r.updateReclaimPending()
}

// clampToPins lowers the proposed log start to retain the entries of all pins above the floor.
func (r *Replica) clampToPins(start uint64) uint64 {
	if r.retainsLog {
		return min(start, r.state.Start.Index)
	}

	for _, l := range r.pins {
		if l.from > r.pinFloor.index {
			start = min(start, l.from-1)
		}
	}
	return start
}
