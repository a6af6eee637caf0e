package offsets

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// decode implements coordination.Decode for __consumer_offsets.
func (mgr *Manager) decode(producer coordination.Producer, r coordination.Record) (coordination.Change, error) {
	if producer.Control {
		return mgr.decodeMarker(producer, r)
	}
	if len(r.Key) < 2 {
		return nil, fmt.Errorf("group: record key too short: got %d bytes, need at least 2", len(r.Key))
	}

	switch binary.BigEndian.Uint16(r.Key) {
	case 0, offsetKeyVersion:
		return mgr.decodeOffset(producer, r)
	}
	return mgr.groupTypes.Decode(r)
}

// KeyDecodeError returns err or, if err is nil, an error for a key that decoded but did not
// round-trip, as happens when a length overflows.
func KeyDecodeError(err error) error {
	if err == nil {
		return errors.New("key differs after decoding and re-encoding")
	}
	return err
}

// ApplyChange applies a record's change to group id, creating the group unless the record is a
// deletion. A tombstoned group is removed once it has no offsets or members.
func (mgr *Manager) ApplyChange(id string, deletion bool, change func(*Group)) {
	g := mgr.groups[id]
	if g == nil {
		if deletion {
			return
		}
		g = mgr.addGroup(0, id)
	}

	g.persisted = true
	g.InvalidateDeadline()
	change(g)

	if !g.Tombstoned || len(g.offsets) > 0 || len(g.pendingOffsets) > 0 {
		return
	}
	if g.membership.IsEmpty() {
		mgr.removeGroup(g)
		return
	}
	g.Tombstoned, g.persisted = false, false // treat it as a new group created by the joining members
}
