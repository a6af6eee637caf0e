package raft

import (
	"maps"
	"slices"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
)

// logPin retains the log prefix for a replica that was sent a snapshot and may download its log.
type logPin struct {
	snapshotIndex uint64 // index of the snapshot
	from          uint64 // first index that the replica still needs
	expiresAt     uint64 // in ticks
}

// pinTimeoutTicks is the time allowed for a replica to acknowledge a snapshot or request more
// chunks. etcd/raft pauses replication meanwhile and has no timeout of its own.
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

// pinForSnapshot pins the log for the recipient of the outgoing snapshot m.
func (r *Replica) pinForSnapshot(m *raftpb.Message) {
	p, err := parsePayload(m.GetSnapshot().GetData())
	if err != nil {
		return // unreachable: the payload was encoded locally
	}
	at := m.GetSnapshot().GetMetadata().GetIndex()
	r.setPin(storage.ReplicaID(m.GetTo()), logPin{snapshotIndex: at, from: p.start.Index + 1})
}

func (r *Replica) setPin(to storage.ReplicaID, pin logPin) {
	if r.pins == nil {
		r.pins = make(map[storage.ReplicaID]logPin)
	}
	pin.expiresAt = r.tracker.now + pinTimeoutTicks
	r.pins[to] = pin
}

// unpin releases a replica's pin and schedules reclamation, because an idle partition may have no
// later write to trigger it.
func (r *Replica) unpin(to storage.ReplicaID) {
	delete(r.pins, to)
	r.updateReclaimPending()
}

// RenewLogPin records that a replica requested the log from index next. The pin is extended only
// while the replica makes progress or is throttled.
func (r *Replica) RenewLogPin(to storage.ReplicaID, next uint64) {
	if next <= r.state.Start.Index {
		return // already compacted
	}

	pin, isPinned := r.pins[to]
	isWaiting := isPinned && next == pin.from && r.isThrottled(to)
	if !isPinned || next > pin.from || isWaiting {
		r.setPin(to, logPin{snapshotIndex: pin.snapshotIndex, from: next})
	}
}

// onSnapshotAcked releases the pin if m acknowledges the snapshot. If a concurrent trim moved the
// log start past the snapshot, etcd/raft would remain in StateSnapshot, so the snapshot is also
// reported as failed.
func (r *Replica) onSnapshotAcked(m *raftpb.Message) {
	from := storage.ReplicaID(m.GetFrom())
	pin, isPinned := r.pins[from]
	if !isPinned || m.GetReject() {
		return
	}

	if pin.snapshotIndex > 0 && m.GetIndex() >= pin.snapshotIndex {
		r.unpin(from)
		r.ReportSnapshot(from, false) // no-op outside StateSnapshot
	}
}

// tickPins advances the pin floor. It also expires pins and reports their snapshots as failed, so
// that etcd/raft probes the replicas.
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
			r.node.ReportSnapshot(uint64(to), raft.SnapshotFailure)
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
