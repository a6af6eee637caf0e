package supervisor

import "github.com/troupe-mq/troupe/raft/metadata"

const (
	// moveOverheadBytes expresses the fixed cost of a reassignment as an amount of data. It dominates
	// when partitions are nearly empty.
	moveOverheadBytes = 8 << 20
	// minDrainProgress is the completed fraction of a drain below which no estimate is reported.
	minDrainProgress = 0.05
)

// drainEstimator extrapolates each drain's average progress. The current transfer rate is unsuitable,
// because it decays toward zero between transfers.
type drainEstimator struct {
	starts map[metadata.NodeID]drainSample
}

// drainSample is the remaining work, in bytes, at a supervisor time, in seconds.
type drainSample struct{ work, clock float64 }

// estimate sets Drain.Seconds of the draining nodes.
func (e *drainEstimator) estimate(nodes []NodeStatus, clock float64) {
	starts := make(map[metadata.NodeID]drainSample)
	for _, n := range nodes {
		if n.Drain == nil || n.Drain.Partitions == 0 {
			continue
		}

		work := float64(n.Drain.Bytes) + float64(n.Drain.Partitions)*moveOverheadBytes
		start := e.starts[n.ID]
		if work > start.work { // The drain is new, or leaders reported larger logs.
			start = drainSample{work: work, clock: clock}
		}
		starts[n.ID] = start

		n.Drain.Seconds = -1
		if done := start.work - work; done >= minDrainProgress*start.work {
			n.Drain.Seconds = (clock - start.clock) * work / done
		}
	}
	e.starts = starts
}
