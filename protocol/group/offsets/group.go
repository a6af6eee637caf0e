package offsets

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/coordination"
)

// Group is what groups of every kind have: an id, and the offsets that were committed for it. What
// records say of it is changed by their Changes alone.
type Group struct {
	ID string
	// Ended reports that the log says that it was deleted, and holds offsets of it still.
	Ended bool
	// Behind reports that the log took no write of its kind's, which is to be made when it takes
	// writes.
	Behind bool
	// Deserted is when its last member left, for kinds whose records do not say it. A coordinator
	// that takes over has it from when the newest of them was written: who leaves writes some.
	Deserted int64

	in       *Groups
	kind     Kind // its members
	offsets  map[offsetKey]offset
	recorded bool  // the log holds, or held, something of it
	due      int64 // no later than its deadline, unless stale
	stale    bool  // something may have changed since due was looked for
	fresh    bool  // due was right when the request that is under way began

	transactional map[offsetKey]pending // what open transactions commit
}

// Turn makes a group one of another kind. Its offsets stay.
func (g *Group) Turn(k Kind) {
	if g.kind != nil {
		g.Charge(-g.kind.Bytes())
	}
	g.kind, g.fresh, g.Behind = k, false, false
	g.Rescheduled()
}

// End has a group be one that the log says was deleted: nobody is in it, and its offsets stay.
func (g *Group) End() {
	g.Ended = true
	g.in.kinds.Empty(g, 0)
}

// Writable reports whether the log takes writes.
func (g *Group) Writable() bool { return g.in.Writable() }

// Write applies records and has them appended. If it returns an error nothing has changed.
func (g *Group) Write(records []coordination.Record) *kerr.Error {
	return g.in.writer.Write(g.ID, records)
}

// WriteTargets writes what members are to have, in as many writes as that takes, and then the epoch
// that it is for: before that, the next coordinator decides anew.
func (g *Group) WriteTargets(targets []coordination.Record, epoch coordination.Record) *kerr.Error {
	return g.in.writer.WriteAll(g.ID, append(targets, epoch))
}

// WriteGone writes that members are gone, in as many writes as that takes. Each has the group's
// next epoch: whoever takes over after the first of them gives others what was theirs.
func (g *Group) WriteGone(members []coordination.Record, epoch coordination.Record) *kerr.Error {
	return g.in.writer.WriteAll(g.ID, members, epoch)
}

// OnCommit reports whether something about the group is not committed. then is called when all of
// it is, and returns when something is due that was not before, 0 if nothing is.
func (g *Group) OnCommit(then func(now int64) int64) bool {
	return g.in.OnCommit(g.ID, func(now int64) {
		g.due = coordination.EarlierDeadline(g.due, then(now))
		g.stir()
	})
}

// Renewed ends a request that has put off what is due of one member, of which this is now the next,
// and brought nothing of the others forward: they need not be looked through. So Expire may be
// called before what Deadline would tell, and then has nothing to do.
func (g *Group) Renewed(due int64) {
	if g.fresh {
		g.due, g.stale, g.fresh = coordination.EarlierDeadline(g.due, due), false, false
	}
}

// Charge takes memory, or gives it back.
func (g *Group) Charge(bytes int64) { g.in.memory.Charge(bytes) }

// Room reports whether groups may take so many bytes more.
func (g *Group) Room(bytes int64) bool { return g.in.memory.HasCapacity(bytes) }
