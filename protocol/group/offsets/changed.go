package offsets

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// decode is coordination.Decode for __consumer_offsets.
func (c *Groups) decode(by coordination.Producer, r coordination.Record) (coordination.Change, error) {
	if by.Control {
		return c.decodeMarker(by, r)
	}
	if len(r.Key) < 2 {
		return nil, fmt.Errorf("group: a key of %d bytes", len(r.Key))
	}
	switch binary.BigEndian.Uint16(r.Key) {
	case 0, offsetKeyVersion:
		return c.decodeOffset(by, r)
	}
	return c.kinds.Decode(r)
}

// Unreadable is why a key that was read without an error is not the one that was written: its
// lengths overflowed.
func Unreadable(err error) error {
	if err == nil {
		return errors.New("it is not what was written")
	}
	return err
}

// Changed changes a group as a record says. Nothing is left of one that was deleted and has no
// offsets, unless somebody has joined it; a deletion makes none.
func (c *Groups) Changed(id string, deletion bool, change func(*Group)) {
	g := c.groups[id]
	if g == nil {
		if deletion {
			return
		}
		g = c.put(0, id)
	}
	g.recorded = true
	g.Rescheduled()
	change(g)
	if !g.Ended || len(g.offsets) > 0 || len(g.transactional) > 0 {
		return
	}
	if g.kind.Vacant() {
		c.drop(g)
		return
	}
	g.Ended, g.recorded = false, false // as if those who have joined since had made it
}
