package consumer

import (
	"cmp"
	"hash/crc32"
	"math"
	"slices"
)

// What a member leaves is read again when another one hears of it, which is in its next heartbeat.
// So heartbeats are kept apart, and what is free goes to whoever comes first.

// apart is how long a member waits until its next heartbeat, so that those of a group are spread
// over the interval, also if all members came at once: each has a time of its own in it, by its id.
func apart(now int64, id string, intervalMS int64) int64 {
	late := (now - int64(crc32.ChecksumIEEE([]byte(id)))) % intervalMS
	if late < 0 {
		late += intervalMS
	}
	if near := intervalMS / 50; late <= near || late >= intervalMS-near {
		return intervalMS
	}
	return intervalMS - late
}

// byTurn returns the members in the order in which they will be heard. Last are those who should
// have been heard by now: they may be gone.
func (g *group) byTurn(now int64) []*groupMember {
	in := func(m *groupMember) int64 {
		if m.nextHeartbeatAt < now {
			return math.MaxInt64
		}
		return m.nextHeartbeatAt
	}
	all := g.sortedMembers()
	slices.SortStableFunc(all, func(a, b *groupMember) int { return cmp.Compare(in(a), in(b)) })
	return all
}
