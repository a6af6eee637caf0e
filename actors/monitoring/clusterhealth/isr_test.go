package clusterhealth

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Node 3 has restarted, and the leaders still announce their earlier ISRs.
func TestISRFromBeforeRestartNeedsConfirmation(t *testing.T) {
	const replacement = 99
	for name, tc := range map[string]struct{ missing, replaced, caughtUp, silent, want bool }{
		"intact":                {want: true},
		"unconfirmed replica":   {missing: true},
		"empty replacement":     {replaced: true},
		"replacement caught up": {replaced: true, caughtUp: true, want: true},
		"no report":             {silent: true},
	} {
		s := newTestCluster(t)
		part := s.Image.Partition("t", 0)
		old := part.Replicas[2]
		if tc.replaced {
			old.Lost = true
			part.Leaving = []metadata.Replica{old}
			part.Replicas[2] = metadata.Replica{ID: replacement, Node: 3, Pending: true}
		}
		s.forEachPartition(func(p *metadata.Partition) {
			for _, r := range p.Replicas {
				if report := s.Reports[r.Node]; !tc.missing || r.ID != old.ID {
					report.Confirmed = append(report.Confirmed, r.ID)
					s.Reports[r.Node] = report
				}
			}
		})
		if tc.silent {
			delete(s.Reports, 3)
		}
		s.ConfirmISRs(func(_ storage.RaftGroupID, r storage.ReplicaID) bool { return r != replacement || tc.caughtUp })
		if got := s.Assess().Healthy; got != tc.want {
			t.Errorf("%s: healthy = %v with problems %q", name, got, s.problems())
		}
		// A lost voter blocks a restart until it has left the Raft group.
		if got := s.StopBlockers(2); (len(got) == 0) != (tc.want && !tc.replaced) {
			t.Errorf("%s: stop blockers = %q", name, got)
		}
	}
}

func TestLaggingISRMemberIsHealthyButBlocksRestart(t *testing.T) {
	s := newTestCluster(t)
	s.behind = []metadata.NodeID{2}

	if !s.Assess().Healthy {
		t.Errorf("got problems %v, want a healthy cluster", s.problems())
	}
	if blockers := s.StopBlockers(2); len(blockers) > 0 {
		t.Errorf("stopping the lagging node is blocked: %v", blockers)
	}

	blockers := s.StopBlockers(1)
	if len(blockers) == 0 || !strings.Contains(blockers[0], "not caught up: node 2") {
		t.Errorf("got blockers %q for node 1, want the lagging node 2", blockers)
	}
}
