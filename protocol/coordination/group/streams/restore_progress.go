package streams

import "slices"

// maxUnknownLagMS limits the duration of a warm-up whose lag is unknown. It equals the default
// probing.rebalance.interval.ms of Kafka Streams.
const maxUnknownLagMS = 10 * 60 * 1000

// restoreProgress estimates whether a warm-up without a reported end offset has caught up. Kafka
// Streams reports that offset only after restoring a record from each of the task's changelogs. This
// never happens if a changelog is empty, or if it is idle and the local state is current.
//
// Fetching the end offsets from the changelog leaders would be exact, but would add RPCs to the
// heartbeat path. A wrong estimate only moves a task early, and its new owner restores the rest
// before it processes records (ADR 18).
type restoreProgress struct {
	offset    int64 // restored offset at sampledAt
	sampledAt int64
	elapsedMS int64 // total length of the completed sampling periods
	caughtUp  bool
}

// sampleRestoreProgress updates the estimates for the tasks that are migrating to m. A task counts
// as caught up if it advances by no more than the acceptable lag in one sampling period, or after
// maxUnknownLagMS.
func (g *group) sampleRestoreProgress(now int64, m *groupMember, ctx HeartbeatContext) {
	previous := m.progress
	m.progress = nil
	if m.reporting != reportingEnabled {
		return
	}

	lag := ctx.Warmups.AcceptableLag
	periodMS := int64(ctx.TaskOffsetIntervalMS) + 2*ctx.HeartbeatIntervalMS // includes at least one report

	// Clients pause warm-ups while they restore active tasks.
	paused := slices.ContainsFunc(m.assigned[active], func(t assignedTask) bool {
		return !m.isTaskRestored(t.task, lag)
	})

	for _, t := range g.targets[m.id][active] {
		reported := m.offsetFor(t.task)
		if reported.end != unknownOffset || m.assigned.withoutActive().roleOf(t.task) == numRoles {
			continue
		}

		progress, sampled := previous[t.task]
		switch {
		case !sampled, now < progress.sampledAt: // the clock may have been set back
			progress.offset = reported.offset
			progress.sampledAt = now
		case !progress.caughtUp && now-progress.sampledAt >= periodMS:
			idle := !paused && reported.offset >= progress.offset && reported.offset-progress.offset <= lag
			progress.offset = reported.offset
			progress.sampledAt = now
			progress.elapsedMS = progress.elapsedMS + periodMS
			progress.caughtUp = idle || progress.elapsedMS >= maxUnknownLagMS
			g.interimStale = g.interimStale || progress.caughtUp
		}

		if m.progress == nil {
			m.progress = make(map[task]restoreProgress)
		}
		m.progress[t.task] = progress
	}
}

// isReplicaCaughtUp reports whether standby or warm-up task t is ready to become active on m.
func (m *groupMember) isReplicaCaughtUp(t task, lag int64) bool {
	return m.offsetFor(t).isCaughtUp(lag) || m.progress[t].caughtUp
}
