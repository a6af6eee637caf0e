package member

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// RecordApplier is a Membership whose state is stored as independent typed records.
type RecordApplier interface {
	offsets.Membership
	// ApplyRecord applies a record value. subject is the member ID or regular expression from its
	// key, if any.
	ApplyRecord(subject string, v Value)
	// ApplyTombstone deletes the state identified by k.
	ApplyTombstone(k Key)
}

// change is a decoded record for a group of type K. A nil value is a tombstone.
type change[K RecordApplier] struct {
	manager   *offsets.Manager
	convert   func(*offsets.Group) K
	key       Key
	value     Value
	timestamp int64 // see coordination.Record.Timestamp
}

// Decode decodes r, or returns nil if its type is not in types. convert must turn a group into an
// empty group of type K.
func Decode[K RecordApplier](
	manager *offsets.Manager, types []*RecordType, convert func(*offsets.Group) K, r coordination.Record,
) (coordination.Change, error) {
	k, err := readKey(types, r.Key)
	if err != nil || k.RecordType == nil {
		return nil, err
	}

	c := &change[K]{manager: manager, convert: convert, key: k, timestamp: r.Timestamp}
	if r.Value != nil {
		c.value, err = k.DecodeValue(r.Value)
	}
	return c, err
}

// Key implements coordination.Change.
func (c *change[K]) Key() string { return c.key.Group }

// Record implements coordination.Change.
func (c *change[K]) Record() coordination.Record { return c.key.Record(c.value) }

// Apply implements coordination.Change. The first non-tombstone record converts the group to type
// K. Log compaction removes records, so no record may depend on an earlier record.
func (c *change[K]) Apply() {
	c.manager.ApplyChange(c.key.Group, c.value == nil, func(base *offsets.Group) {
		base.EmptySince = max(base.EmptySince, c.timestamp)

		g, sameType := c.manager.Membership(base.ID).(K)
		switch {
		case c.value != nil:
			if !sameType {
				g = c.convert(base)
			}
			base.Tombstoned = false
			g.ApplyRecord(c.key.Subject, c.value)
		case sameType:
			g.ApplyTombstone(c.key)
		}
	})
}
