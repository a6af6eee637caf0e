package supervisor

import (
	"github.com/troupe-mq/troupe/storage"
)

// transferTracker tracks partition sizes and the catch-up rate of new replicas.
type transferTracker struct {
	reports        map[storage.RaftGroupID]Report
	snapshotIndex  map[storage.ReplicaID]uint64  // last index received, as reported by each new replica
	remaining      map[storage.RaftGroupID]int64 // bytes left to transfer
	received       map[storage.ReplicaID]int64
	totalRemaining int64   // sum of remaining
	rate           float64 // bytes per second, smoothed
}

// rateSmoothing is the weight of the latest sample in the transfer rate.
const rateSmoothing = 0.3

// update recomputes progress from a round's reports. A partition without a new report retains its
// previous report.
func (m *transferTracker) update(in Input) {
	if m.reports == nil {
		m.reports, m.snapshotIndex = make(map[storage.RaftGroupID]Report), make(map[storage.ReplicaID]uint64)
	}
	m.storeReports(in)
	for s := range m.reports {
		if in.Image.RaftGroup(s) == nil {
			delete(m.reports, s)
		}
	}
	got := make(map[storage.ReplicaID]int64)
	m.remaining, m.totalRemaining = make(map[storage.RaftGroupID]int64), 0
	received := int64(0)
	for p := range allPartitions(in.Image) {
		r, reported := m.reports[p.RaftGroup]
		if !reported || !p.IsReconfiguring() {
			continue
		}
		for _, id := range pendingReplicas(p) {
			got[id] = int64(m.completedFraction(r, []storage.ReplicaID{id}) * float64(r.Bytes))
			if before, known := m.received[id]; known {
				received += max(0, got[id]-before)
			}
			m.remaining[p.RaftGroup] += r.Bytes - got[id]
		}
		m.totalRemaining += m.remaining[p.RaftGroup]
	}
	m.received = got
	if in.Seconds > 0 {
		m.rate += rateSmoothing * (float64(received)/in.Seconds - m.rate)
	}
}

// storeReports records the reports. A replica's own progress is retained while it is pending,
// because its reports stop shortly before its leader observes completion.
func (m *transferTracker) storeReports(in Input) {
	for _, r := range in.Reports {
		if r.SnapshotProgress == nil {
			m.reports[r.RaftGroup] = r
		} else {
			m.snapshotIndex[r.SnapshotProgress.Replica] = max(m.snapshotIndex[r.SnapshotProgress.Replica],
				r.SnapshotProgress.Upto)
		}
	}
	pending := make(map[storage.ReplicaID]uint64)
	for p := range allPartitions(in.Image) {
		for _, id := range pendingReplicas(p) {
			if upto, reported := m.snapshotIndex[id]; reported {
				pending[id] = upto
			}
		}
	}
	m.snapshotIndex = pending
}

func (m *transferTracker) logBytes(s storage.RaftGroupID) int64       { return m.reports[s].Bytes }
func (m *transferTracker) remainingBytes(s storage.RaftGroupID) int64 { return m.remaining[s] }

// completedFraction returns the fraction of the log, from 0 to 1, that the slowest of members has
// received. It uses the higher of the leader's and the member's report.
func (m *transferTracker) completedFraction(r Report, members []storage.ReplicaID) float64 {
	slowest := 1.0
	for _, id := range members {
		upto := max(r.Start, m.snapshotIndex[id])
		for _, match := range r.Matches {
			if match.Replica == id {
				upto = max(upto, match.Upto)
			}
		}
		at := 0.0
		if r.Last > r.Start {
			at = min(1, float64(upto-r.Start)/float64(r.Last-r.Start))
		}
		slowest = min(slowest, at)
	}
	return slowest
}
