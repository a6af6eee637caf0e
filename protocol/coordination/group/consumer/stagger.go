package consumer

import (
	"cmp"
	"hash/crc32"
	"math"
	"slices"
)

// Consumption of a released partition resumes at its new owner's next heartbeat. To minimize that
// delay, heartbeats are staggered and released partitions go to the member expected first.

// staggeredInterval returns the delay in milliseconds until a member's next heartbeat. It derives a
// phase from id, which spreads heartbeats over the interval even if all members joined together.
func staggeredInterval(now int64, id string, intervalMS int64) int64 {
	phase := (now - int64(crc32.ChecksumIEEE([]byte(id)))) % intervalMS
	if phase < 0 {
		phase += intervalMS
	}

	// Heartbeats rarely arrive exactly in phase. Without a tolerance, a slightly early one would
	// get an interval of almost zero.
	tolerance := intervalMS / 50
	inPhase := phase <= tolerance || phase >= intervalMS-tolerance
	if inPhase {
		return intervalMS
	}
	return intervalMS - phase
}

// membersByNextHeartbeat sorts the members by expected heartbeat time. Overdue members come last
// because they may have failed.
func (g *group) membersByNextHeartbeat(now int64) []*groupMember {
	expectedAt := func(m *groupMember) int64 {
		if m.nextHeartbeatAt < now {
			return math.MaxInt64
		}
		return m.nextHeartbeatAt
	}

	all := g.sortedMembers()
	slices.SortStableFunc(all, func(a, b *groupMember) int { return cmp.Compare(expectedAt(a), expectedAt(b)) })
	return all
}
