package clusterhealth

import (
	"slices"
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
		"replacement caught up": {replaced: true, caughtUp: true}, // the lost voter has not left yet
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
		if got := s.StopBlockers(2); (len(got) == 0) != tc.want {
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

// A new leader announces all voters before it knows their progress, so every ISR here is complete.
func TestLostReplicaIsUnderReplicatedUntilItsRebuildEnds(t *testing.T) {
	s := newTestCluster(t)
	part := s.Image.Partition("t", 0)
	const underReplicated = "under-replicated -1 t-0: not in sync: node 3"
	check := func(situation string, want bool) {
		t.Helper()
		if got := slices.Contains(s.problems(), underReplicated); got != want {
			t.Errorf("%s: got problems %q, want under-replicated=%t", situation, s.problems(), want)
		}
		if got := s.Assess().Healthy; got == want {
			t.Errorf("%s: got healthy=%t, want %t", situation, got, !want)
		}
	}

	part.Replicas[2].Incarnation++
	check("the replica was on an earlier disk", true)
	part.Replicas[2].Incarnation--

	s.apply(metadata.Command{
		ReplaceReplica: &metadata.ReplaceReplica{RaftGroup: part.RaftGroup, Replica: part.Replicas[2].ID},
	})
	check("the replacement is pending", true)

	part = s.Image.Partition("t", 0)
	s.apply(metadata.Command{ReportMembership: &metadata.ReportMembership{RaftGroups: []metadata.MembershipReport{
		{RaftGroup: part.RaftGroup, Version: part.Version, Index: 100, Voters: part.ReplicaIDs()},
	}}})
	check("the replacement is a voter", false)
}
