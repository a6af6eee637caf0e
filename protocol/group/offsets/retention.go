package offsets

import (
	"cmp"
	"slices"
)

// ApplyRetention implements coordination.Core. It deletes offsets that were kept for their time
// (KIP-211), and groups that have nothing left:
//   - of a group without members, from when its last member left or its last commit, whichever is
//     later;
//   - of a group that consumes, for topics that no member subscribes to, from their commit.
//
// Offsets that an open transaction is about to replace stay, as do their groups.
//
// An offset whose client said how long it is to be kept is kept for so long from its commit.
//
// Once it has written enough it stops, and goes on from there at the next call.
func (c *Groups) ApplyRetention(now int64) {
	c.forgetProducers(now)
	ids, written := groupsWhere(c.groups, anyGroup), 0
	from, _ := slices.BinarySearch(ids, c.swept)
	for _, id := range slices.Concat(ids[from:], ids[:from]) {
		if written >= sweepMost {
			c.swept = id
			return
		}
		g := c.groups[id]
		needed, ok := g.kind.Needed()
		if !ok {
			continue
		}
		keys := g.offsetKeys(func(k offsetKey, o offset) bool {
			return o.expired(now, now-c.config.RetentionMS, needed(k.topic)) && !g.unstable(k)
		})
		records := g.offsetTombstones(keys)
		if g.kind.Vacant() && len(keys) == len(g.offsets) && len(g.transactional) == 0 {
			records = append(records, g.kind.Tombstones()...)
		}
		if c.writer.WriteAll(id, records) != nil {
			return // not now
		}
		written += len(records)
	}
	c.swept = ""
}

// sweepMost is how many records are written at once, or a few more: nobody else is answered
// meanwhile.
const sweepMost = 10_000

// expired reports whether an offset's time is over: its own, or else that of all offsets, which are
// expired if they were committed and last needed before some time.
func (o offset) expired(now, before, needed int64) bool {
	switch {
	case needed == StillNeeded:
		return false
	case o.expires != 0:
		return now >= o.expires
	}
	return max(o.at, needed) < before
}

func everyOffset(offsetKey, offset) bool { return true }

// offsetKeys returns what the group has offsets of that a condition holds for, in order.
func (g *Group) offsetKeys(ok func(offsetKey, offset) bool) []offsetKey {
	var keys []offsetKey
	for k, o := range g.offsets {
		if ok(k, o) {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, func(a, b offsetKey) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
	})
	return keys
}
