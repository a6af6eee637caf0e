package txn

import "container/list"

// forgettable are transactional ids that may make room for others, each list in the order in which
// they were used last. Replay makes the same lists of the log.
type forgettable struct {
	// unused never had a transaction: nobody can miss one. It is what whoever invents ids leaves.
	unused list.List
	// resting have had one, and have none now.
	resting list.List
}

// restMS is how long an id that had a transaction is remembered in any case: its producer may ask
// again how that ended. A client that was told INVALID_PRODUCER_ID_MAPPING instead would take what
// is committed for aborted, and do it again.
const restMS = 600_000

// note puts an id where it belongs once it has another entry.
func (f *forgettable) note(t *transaction) {
	f.remove(t)
	switch {
	case !t.over():
	case t.unused:
		t.in, t.place = &f.unused, f.unused.PushBack(t)
	default:
		t.in, t.place = &f.resting, f.resting.PushBack(t)
	}
}

func (f *forgettable) remove(t *transaction) {
	if t.in != nil {
		t.in.Remove(t.place)
		t.in, t.place = nil, nil
	}
}

// next is the id to be forgotten first, other than one that may be nil; nil if there is none.
func (f *forgettable) next(now int64, but *transaction) *transaction {
	if t := oldest(&f.unused, but); t != nil {
		return t
	}
	if t := oldest(&f.resting, but); t != nil && now-t.updated >= restMS {
		return t
	}
	return nil
}

func oldest(in *list.List, but *transaction) *transaction {
	for e := in.Front(); e != nil; e = e.Next() {
		if t := e.Value.(*transaction); t != but {
			return t
		}
	}
	return nil
}

// forget forgets the next id, and returns how many bytes that gave back: 0 if there is none.
func (c *Coordinator) forget(now int64, but *transaction) int64 {
	t := c.forgettable.next(now, but)
	if t == nil || c.write(t.id, nil) != nil {
		return 0
	}
	return t.bytes()
}

// forgetsAtOnce is how many ids are forgotten for a new one, so that a coordinator whose log has
// more than its share comes back to it, and nobody waits for that.
const forgetsAtOnce = 4

// room reports whether a new id may take so many bytes. A coordinator that has more than is left
// for all others forgets ids for it: those who fill the memory make way for each other, and the
// transactions of everybody else have room.
//
// That is written as all that is forgotten. The producer of such an id is told
// INVALID_PRODUCER_ID_MAPPING when it begins a transaction, and takes the id anew (KIP-360).
//
// What takes no more than was forgotten for it has room in any case: a node that has taken over
// from another one may be far beyond its memory, and would refuse everybody until it is not.
func (c *Coordinator) room(now, bytes int64) bool {
	freed := int64(0)
	for range forgetsAtOnce {
		if c.memory.Fair(bytes) {
			return true
		}
		n := c.forget(now, nil)
		if freed += n; n == 0 {
			break
		}
	}
	return freed >= bytes || c.memory.Room(bytes)
}

// joinedAnyway is what the partitions of a coordinator's transactions may take together though no
// memory is left: enough for the widest one, or for hundreds. Ids that may not be forgotten yet
// would keep those from going on who were there before them.
const joinedAnyway = 64 << 10

// roomToJoin reports whether the transaction of an id may take so many bytes more. Other ids make
// way for it as for a new one.
func (c *Coordinator) roomToJoin(now int64, t *transaction, bytes int64) bool {
	if c.joined+bytes <= joinedAnyway {
		return true
	}
	for freed := int64(0); freed < bytes && !c.memory.Room(bytes); {
		n := c.forget(now, t)
		if freed += n; n == 0 {
			return false
		}
	}
	return true
}
