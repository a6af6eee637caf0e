package member

import (
	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
)

// Learner is a kind of group whose records say one thing each.
type Learner interface {
	offsets.Membership
	// Learn takes what a record says; of names the member, or the expression, that it is about.
	Learn(of string, v Value)
	// Lose forgets what a key names.
	Lose(k Key)
}

// change is what a record of a group of kind K says; without a value, that what its key names is no
// more.
type change[K Learner] struct {
	in    *offsets.Manager
	turn  func(*offsets.Group) K
	key   Key
	value Value
	at    int64 // as coordination.Record.At
}

// Decode reads a record of one of the types of a kind, nil if it is of none of them. turn makes a
// group one of that kind, without members.
func Decode[K Learner](in *offsets.Manager, types []*Type, turn func(*offsets.Group) K, r coordination.Record) (coordination.Change, error) {
	k, err := readKey(types, r.Key)
	if err != nil || k.Type == nil {
		return nil, err
	}
	c := &change[K]{in: in, turn: turn, key: k, at: r.Timestamp}
	if r.Value != nil {
		c.value, err = k.Read(r.Value)
	}
	return c, err
}

// Key implements coordination.Change.
func (c *change[K]) Key() string { return c.key.Group }

// Record implements coordination.Change.
func (c *change[K]) Record() coordination.Record { return c.key.Is(c.value) }

// Apply implements coordination.Change. A group that there are offsets of, or that was of another
// kind, becomes one of this kind by the first record that says something. Of a log that was cleaned
// some records are missing, so none counts on others.
func (c *change[K]) Apply() {
	c.in.ApplyChange(c.key.Group, c.value == nil, func(in *offsets.Group) {
		in.EmptySince = max(in.EmptySince, c.at)
		g, is := c.in.Membership(in.ID).(K)
		switch {
		case c.value != nil:
			if !is {
				g = c.turn(in)
			}
			in.Tombstoned = false
			g.Learn(c.key.Of, c.value)
		case is:
			g.Lose(c.key)
		}
	})
}
