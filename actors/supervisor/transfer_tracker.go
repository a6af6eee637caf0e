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
func (t *transferTracker) update(in Input) {
	if t.reports == nil {
		t.reports = make(map[storage.RaftGroupID]Report)
		t.snapshotIndex = make(map[storage.ReplicaID]uint64)
	}

	t.storeReports(in)
	for s := range t.reports {
		if in.Image.RaftGroup(s) == nil {
			delete(t.reports, s)
		}
	}

	bytesByReplica := make(map[storage.ReplicaID]int64)
	t.remaining = make(map[storage.RaftGroupID]int64)
	t.totalRemaining = 0
	newBytes := int64(0)
	for p := range allPartitions(in.Image) {
		r, reported := t.reports[p.RaftGroup]
		if !reported || !p.IsReconfiguring() {
			continue
		}

		for _, id := range pendingReplicas(p) {
			bytesByReplica[id] = int64(t.completedFraction(r, []storage.ReplicaID{id}) * float64(r.Bytes))
			if before, known := t.received[id]; known {
				newBytes += max(0, bytesByReplica[id]-before)
			}
			t.remaining[p.RaftGroup] += r.Bytes - bytesByReplica[id]
		}
		t.totalRemaining += t.remaining[p.RaftGroup]
	}
	t.received = bytesByReplica

	if in.Seconds > 0 {
		t.rate += rateSmoothing * (float64(newBytes)/in.Seconds - t.rate)
	}
}

// storeReports records the reports. A replica's own progress is retained while it is pending,
// because its reports stop shortly before its leader observes completion.
func (t *transferTracker) storeReports(in Input) {
	for _, r := range in.Reports {
		if r.SnapshotProgress == nil {
			t.reports[r.RaftGroup] = r
		} else {
			progress := r.SnapshotProgress
			t.snapshotIndex[progress.Replica] = max(t.snapshotIndex[progress.Replica], progress.Upto)
		}
	}

	pending := make(map[storage.ReplicaID]uint64)
	for p := range allPartitions(in.Image) {
		for _, id := range pendingReplicas(p) {
			if upto, reported := t.snapshotIndex[id]; reported {
				pending[id] = upto
			}
		}
	}
	t.snapshotIndex = pending
}

func (t *transferTracker) logBytes(s storage.RaftGroupID) int64       { return t.reports[s].Bytes }
func (t *transferTracker) remainingBytes(s storage.RaftGroupID) int64 { return t.remaining[s] }

// completedFraction returns the fraction of the log, from 0 to 1, that the slowest of members has
// received. It uses the higher of the leader's and the member's report.
//
// Both reports are needed, because the leader's match index does not advance while a member
// downloads the log of a snapshot.
func (t *transferTracker) completedFraction(r Report, members []storage.ReplicaID) float64 {
	slowest := 1.0
	for _, id := range members {
		upto := max(r.Start, t.snapshotIndex[id])
		for _, match := range r.Matches {
			if match.Replica == id {
				upto = max(upto, match.Upto)
			}
		}

		fraction := 0.0
		if r.Last > r.Start {
			fraction = min(1, float64(upto-r.Start)/float64(r.Last-r.Start))
		}
		slowest = min(slowest, fraction)
	}
	return slowest
}
