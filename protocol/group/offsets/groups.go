package offsets

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Config bounds what groups of all kinds have, mostly by Kafka's settings.
type Config struct {
	MaxMetadataBytes int // of one committed offset
	RetentionMS      int64
	// MaxWriteBytes bounds the records that one request makes; 0 is coordination.MaxWriteBytes.
	MaxWriteBytes int
	// Budget is the memory that groups may take; nil does not bound it.
	Budget coordination.Budget
}

// Groups are the groups of one partition of __consumer_offsets, with the offsets that are committed
// for them. With the kinds of groups that there are it is a coordination.Core.
type Groups struct {
	coordination.Uncommitted
	writer coordination.Writer
	memory coordination.Account // of all groups
	config Config
	kinds  Kinds
	groups map[string]*Group
	astir  map[string]*Group // those of which something may be due: not who has offsets only
	transactions
	loaded int64  // when Loaded was called
	swept  string // the group that retention was at when it had done enough
}

// New makes a partition that has no groups yet.
func New(config Config, kinds Kinds) *Groups {
	c := &Groups{
		config: config, memory: coordination.NewAccount(config.Budget), kinds: kinds, groups: make(map[string]*Group), astir: make(map[string]*Group), loaded: math.MinInt64 / 2,
	}
	c.writer = coordination.NewWriter(&c.Uncommitted, c.decode, config.MaxWriteBytes)
	return c
}

// Replay implements coordination.Core. Keys of kinds that are not known (of newer versions, of
// other coordinators) are passed over, as Kafka does. Of a record that cannot be read it takes what
// cannot mislead:
//   - whose key is unreadable is of a group that cannot be asked for; it is left out;
//   - an offset is known to be lost, not taken for the one before it (see Fetched.Lost);
//   - a group has no members, who join again; its offsets stay.
func (c *Groups) Replay(by coordination.Producer, r coordination.Record) error {
	return c.writer.Replay(by, r)
}

// OnLoaded implements coordination.Core.
func (c *Groups) OnLoaded(now int64) {
	c.loaded = now
	for _, g := range c.groups {
		g.Rescheduled()
		g.kind.Loaded(now)
	}
}

// LoadedAt is when this coordinator took over; long ago if it never did.
func (c *Groups) LoadedAt() int64 { return c.loaded }

// Abandon implements coordination.Core.
func (c *Groups) Abandon(cause *kerr.Error) {
	c.Uncommitted.Abandon(cause)
	for _, id := range groupsWhere(c.groups, anyGroup) {
		c.groups[id].kind.Abandon(cause)
	}
	c.memory.Close()
}

// Kind returns what the members of a group are, nil if there is no group of this id.
func (c *Groups) Kind(id string) Kind {
	if g := c.groups[id]; g != nil {
		return g.kind
	}
	return nil
}

// HasOffsets reports whether any are committed for a group, or are about to be by a transaction.
func (c *Groups) HasOffsets(id string) bool {
	g := c.groups[id]
	return g != nil && len(g.offsets)+len(g.transactional) > 0
}

// Request begins a request about a group. Its answer leaves once all is committed that it rests on;
// refusal makes the answer if it never is. What may have made a group, or left nothing of it, ends
// with Tidy.
func (c *Groups) Request(id string, reply coordination.Reply, refusal func(*kerr.Error) kmsg.Response) coordination.Reply {
	if g := c.groups[id]; g != nil {
		g.fresh = !g.stale
		g.Rescheduled()
	}
	return c.DeferReply(id, reply, refusal)
}

// Answer takes a request about a group that is answered at once, or refused, and tidies up.
func (c *Groups) Answer(id string, reply coordination.Reply, refuse func(*protocol.Error) kmsg.Response, take func() (kmsg.Response, *protocol.Error)) {
	reply = c.Request(id, reply, func(err *kerr.Error) kmsg.Response { return refuse(&protocol.Error{Kafka: err}) })
	out, err := take()
	c.Tidy(id)
	if err != nil {
		out = refuse(err)
	}
	reply(out)
}

// Make makes a group that nobody is in; nil if there is no memory for it.
func (c *Groups) Make(now int64, id string) *Group {
	if !c.memory.HasCapacity(groupOverhead) {
		return nil
	}
	return c.put(now, id)
}

// put adds a group that nobody is in.
func (c *Groups) put(now int64, id string) *Group {
	g := &Group{in: c, ID: id, stale: true, offsets: make(map[offsetKey]offset)}
	c.kinds.Empty(g, now)
	c.groups[id] = g
	g.stir()
	c.memory.Charge(int64(2*len(id)) + groupOverhead)
	return g
}

// Emptied returns a group that nobody is in, which is about to be of another kind; it is made if
// there is none. Offsets that were committed for it stay.
func (c *Groups) Emptied(now int64, id string) (*Group, *protocol.Error) {
	unavailable := &protocol.Error{Kafka: kerr.CoordinatorNotAvailable}
	if !c.Writable() {
		return nil, unavailable
	}
	if c.groups[id] != nil {
		if err := c.Clear(id); err != nil {
			return nil, &protocol.Error{Kafka: err}
		}
		if g := c.groups[id]; g != nil {
			return g, nil
		}
		return c.put(now, id), nil // the one before has gone with what was said of it
	}
	if g := c.Make(now, id); g != nil {
		return g, nil
	}
	return nil, unavailable
}

// Clear writes that a group which nobody is in is of no kind any more. Its offsets stay; without
// any it is gone.
func (c *Groups) Clear(id string) *kerr.Error {
	return c.writer.Write(id, c.groups[id].kind.Tombstones())
}

// drop forgets a group, all of it.
func (c *Groups) drop(g *Group) {
	c.memory.Charge(-g.kind.Bytes())
	for k, o := range g.offsets {
		c.memory.Charge(-offsetBytes(k, o))
	}
	for k := range g.transactional {
		g.forgetPending(k)
	}
	delete(c.groups, g.ID)
	delete(c.astir, g.ID)
	c.memory.Charge(-int64(2*len(g.ID)) - groupOverhead)
}

// Tidy ends a request about a group. One that nothing is left of and that the log does not know is
// forgotten; one that was to be of another kind, and whose first member was refused, is what the
// log says: offsets.
func (c *Groups) Tidy(id string) {
	g := c.groups[id]
	if g == nil {
		return
	}
	if !g.kind.Vacant() {
		return
	}
	if !g.recorded {
		c.drop(g)
	} else if g.Ended && g.kind.Type() != Classic {
		c.kinds.Empty(g, 0)
	}
}

// groupsWhere returns the ids of the groups that a condition holds for, in order: what is done to
// several is done in one order, or the simulator could not repeat it.
func groupsWhere(all map[string]*Group, ok func(*Group) bool) (ids []string) {
	for id, g := range all {
		if ok(g) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

func anyGroup(*Group) bool { return true }

// ShiftDeadlines implements coordination.Core.
func (c *Groups) ShiftDeadlines(by int64) {
	c.loaded += by
	for _, g := range c.groups {
		g.Rescheduled()
		g.kind.Shift(by)
	}
}
