package replicamgr

import (
	"sync"

	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// rewoundReport is a leader's membership report for a Raft group whose log has become shorter.
//
// To ignore delayed reports, the metadata accepts only a report with a higher log index than the
// previous one. After a forced recovery the log may end before that index, and on an idle topic it
// may never pass it. Such a report is therefore submitted with the previous index plus one.
//
// Recovery resets the reported index, so only reports at exactly the previous index take this path.
//
// The index then no longer orders reports. Instead, the membership is read after this node has seen
// the previous report, and a quorum confirms the leadership afterwards. The metadata Raft group
// stores its own reports, so its log never ends before them.
type rewoundReport struct {
	ref    *replica.Ref
	epoch  int32
	report metadata.MembershipReport
}

// membershipIndex returns the latest applied index at which the published membership g is valid. An
// unchanged membership is not republished, so the view may be newer.
func membershipIndex(v *replica.View, g *replica.Membership) uint64 {
	if v.Conf == g.Conf {
		return max(v.Applied(), g.Applied)
	}
	return g.Applied
}

// filterStillLeader returns the reports whose replicas confirm their leadership within
// membershipConfirmTimeout. The rest are retried in the next round.
func (mgr *Manager) filterStillLeader(all []rewoundReport) (reports []metadata.MembershipReport) {
	if len(all) == 0 {
		return nil
	}

	var mu sync.Mutex
	responses := 0
	leads := make([]bool, len(all))
	done := make(chan struct{})
	for i, s := range all {
		s.ref.Send(&replica.ConfirmLeadership{Epoch: s.epoch, Done: func(err *protocol.Error) {
			mu.Lock()
			defer mu.Unlock()
			leads[i] = err == nil
			responses++
			if responses == len(all) {
				close(done)
			}
		}})
	}

	mgr.nodeCtx.Wait(membershipConfirmTimeout, done)

	mu.Lock()
	defer mu.Unlock()
	for i, s := range all {
		if leads[i] {
			reports = append(reports, s.report)
		}
	}
	return reports
}
