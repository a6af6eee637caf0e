package replicamgr

import (
	"time"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/raft"
)

// tickInterval is the duration of one Raft tick.
const tickInterval = 100 * time.Millisecond

// ticksAtLeast converts a positive number of milliseconds to ticks, rounding up.
func ticksAtLeast(ms int64) uint64 {
	return uint64((ms-1)/tickInterval.Milliseconds() + 1)
}

// RunTicker drives all replicas from one ticker until the node stops. A late tick counts once, so a
// process pause does not time out a leader.
//
// A stable replica (one that knows its leader and is not transferring leadership) has no work on
// most ticks, and waking it costs more than the work, so it receives stableTickBatch ticks at a
// time. An idle replica is not woken while its heartbeats arrive; see replica.Ref.AdvanceTicks. A
// small number of replicas ticks together, so that their heartbeats share a frame. Larger numbers
// are spread over several phases.
func (mgr *Manager) RunTicker() {
	singleTick := &replica.Tick{Ticks: 1}
	tick := uint64(0)
	phases := uint64(1)
	lastBatchSize := 0 // capacity hint for the next heartbeat batch

	mgr.nodeCtx.Every(tickInterval, func(time.Time) {
		tick++
		all := mgr.replicas.snapshot().refs
		for phases < stableTickBatch && len(all) > replicasPerPhase*int(phases) {
			phases *= 2 // never decreases, because changing phase distorts one heartbeat interval
		}

		batcher := heartbeatBatcher{capacity: lastBatchSize}
		ticksPerPhase := stableTickBatch / phases
		for _, r := range all {
			if r.NeedsEveryTick() {
				r.Send(singleTick)
				continue
			}

			phase := uint64(r.RaftGroup) % phases
			if (tick+phase*ticksPerPhase)%stableTickBatch == 0 {
				mgr.advanceStableReplica(r, &batcher)
			}
		}

		if size := batcher.send(mgr.nodeCtx.Transport); size > 0 {
			lastBatchSize = size
		}
		mgr.nodeCtx.Transport.Flush()
	})
}

// advanceStableReplica advances a replica by stableTickBatch ticks and collects its idle
// heartbeats.
func (mgr *Manager) advanceStableReplica(r *replica.Ref, batcher *heartbeatBatcher) {
	due, heartbeats := r.AdvanceTicks(stableTickBatch)
	if due > 0 {
		r.Send(&replica.Tick{Ticks: due})
	}
	for _, s := range heartbeats {
		batcher.add(r.RaftGroup, s)
	}
}

const (
	// stableTickBatch is the number of ticks delivered together to a stable replica: one heartbeat
	// interval, far below the election timeout.
	stableTickBatch = raft.HeartbeatTicks
	// replicasPerPhase is the number of replicas that tick together, until the phase count reaches
	// stableTickBatch.
	replicasPerPhase = 256
)
