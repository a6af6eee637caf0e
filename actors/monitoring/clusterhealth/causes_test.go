package clusterhealth

import (
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
)

// A failed node is a single root cause, regardless of the number of affected partitions.
func TestCausesGroupsProblemsUnderDownNode(t *testing.T) {
	s := newTestCluster(t)
	s.kill(3)
	s.Reports[1] = Report{
		Node:    1,
		Lagging: []LaggingReplica{{RaftGroup: s.Image.Topics["t"].Partitions[0].RaftGroup, Node: 3, Entries: 7}},
	}
	c := s.Assess()
	if len(c.Problems) < 5 {
		t.Fatalf("only %d problems: %+v", len(c.Problems), c.Problems)
	}
	all := c.Causes()
	if len(all) != 1 || all[0].Kind != NodeDown || all[0].Node != 3 || len(all[0].Effects) != len(c.Problems)-1 {
		t.Errorf("%+v", all)
	}
}

// A lagging replica on a live node is not attributed to another node's failure.
func TestCausesSeparatesIndependentProblems(t *testing.T) {
	s := newTestCluster(t)
	s.kill(3)
	part := s.Image.Topics["t"].Partitions[0]
	l := s.leaders[part.RaftGroup]
	l.InSync = []metadata.NodeID{1}
	s.leaders[part.RaftGroup] = l
	c := s.Assess()
	kinds := ""
	for _, x := range c.Causes() {
		kinds += fmt.Sprintf("%s %s %d; ", x.Kind, x.Partition, len(x.Effects))
	}
	if want := fmt.Sprintf("node-down  %d; under-replicated t-0 0; ", len(c.Problems)-2); kinds != want {
		t.Errorf("%q, want %q", kinds, want)
	}
}

// Causes must stay fast when many partitions have independent problems.
func TestCausesOfManyProblems(t *testing.T) {
	var c Cluster
	for i := range 50_000 {
		c.Problems = append(c.Problems, Problem{
			Kind:      Leaderless,
			Node:      -1,
			Partition: fmt.Sprint("t-", i),
			CausedBy:  []metadata.NodeID{3}[:i%2],
		})
	}
	c.Problems = append(c.Problems, Problem{Kind: NodeDown, Node: 3})
	elapsed := cputime.Time(t, func() {
		if all := c.Causes(); len(all) != 25_001 || len(all[25_000].Effects) != 25_000 {
			t.Errorf("got %d causes, want 25001 with 25000 effects on the last", len(all))
		}
	})
	t.Logf("50,000 problems in %v", elapsed)
	if elapsed > time.Second {
		t.Errorf("took %v, want at most 1s", elapsed)
	}
}

// fallBehind removes node 2 from the ISRs of t-0 and t-1, which node 1 then leads.
func (c *testCluster) fallBehind() {
	report := c.Reports[1]
	for _, part := range c.Image.Topics["t"].Partitions[:2] {
		c.leaders[part.RaftGroup] = Leader{Known: true, Node: 1, InSync: []metadata.NodeID{1, 3}}
		report.Lagging = append(report.Lagging, LaggingReplica{RaftGroup: part.RaftGroup, Node: 2, Entries: 7})
	}
	c.Reports[1] = report
}

// checkSingleCause checks that all problems result from one problem of node 2, with one finding.
func (c *testCluster) checkSingleCause(t *testing.T, want Kind) Cause {
	t.Helper()
	assessment := c.Assess()
	causes := assessment.Causes()
	if len(causes) != 1 || causes[0].Kind != want || causes[0].Node != 2 || len(assessment.Findings) != 1 {
		t.Fatalf("got causes %+v and findings %+v, want only %s on node 2", causes, assessment.Findings, want)
	}
	return causes[0]
}

func TestCausesAttributesSymptomsToAnyFaultOfNode(t *testing.T) {
	for want, reported := range map[Kind][]Kind{
		DiskLow:          {NodeImpaired, NodeFenced, DiskLow},
		RejectingClients: {RejectingClients},
		NodeImpaired:     {Waiting, NodeFenced, NodeImpaired},
		NodeFenced:       {NodeFenced},
		Waiting:          {Waiting},
		Lagging:          nil,
		SlowDisk:         {Waiting, NodeImpaired, SlowDisk},
		CPUStarved:       {Waiting, NodeImpaired, CPUStarved},
	} {
		t.Run(string(want), func(t *testing.T) {
			s := newTestCluster(t)
			s.fallBehind()
			report := Report{Node: 2}
			for _, kind := range reported {
				report.AddConditions(Condition{Kind: kind, Detail: "detail"})
			}
			raftGroup := s.Image.Partition("t", 0).RaftGroup
			report.AddConditions(Condition{RaftGroup: raftGroup, Kind: Waiting, Phase: Electing})
			s.Reports[2] = report

			s.checkSingleCause(t, want)
		})
	}
}

func TestCausesAttributesOnlyOwnPartitionToQuarantinedReplica(t *testing.T) {
	s := newTestCluster(t)
	s.fallBehind()
	s.Reports[2] = Report{Node: 2, Quarantined: []Quarantined{{RaftGroup: s.Image.Partition("t", 0).RaftGroup}}}

	c := s.Assess()
	var got []string
	for _, x := range c.Causes() {
		got = append(got, fmt.Sprintf("%s %s %d", x.Kind, x.Partition, len(x.Effects)))
	}
	checkLines(t, got, "quarantined t-0 2", "lagging t-1 1")
}

func TestCausesAttributesElectionToFaultyVoter(t *testing.T) {
	s := newTestCluster(t)
	raftGroup := s.Image.Partition("t", 0).RaftGroup
	s.leaders[raftGroup] = Leader{}
	s.Reports[1] = Report{Node: 1, Conditions: []Condition{{RaftGroup: raftGroup, Kind: Waiting, Phase: Electing}}}
	checkLines(t, formatCounts(s.countCauses()), "leaderless -1 critical: 1")

	s.Reports[2] = Report{Node: 2, Conditions: []Condition{{Kind: NodeImpaired}}}
	checkLines(t, formatCounts(s.countCauses()), "node-impaired 2 critical: 1")
}

func TestReplicaThatCannotStartIsNotReportedAsElection(t *testing.T) {
	s := newTestCluster(t)
	raftGroup := s.Image.Partition("t", 2).RaftGroup
	s.leaders[raftGroup] = Leader{}
	s.Reports[3] = Report{Node: 3, Conditions: []Condition{{RaftGroup: raftGroup, Kind: LogCorrupt, Phase: CannotStart}}}

	checkLines(t, s.problems(),
		"leaderless -1 t-2: no quorum: 1 of 1 voters are quarantined or cannot start", "corrupt-log 3 t-2: cannot start")
	if findings := s.Assess().Findings; len(findings) != 1 || string(findings[0].Code) != string(LogCorrupt) {
		t.Errorf("got findings %+v, want only the corrupt log", findings)
	}
}

func TestCausesAttributesLagToDamagedLeader(t *testing.T) {
	s := newTestCluster(t)
	raftGroup := s.Image.Partition("t", 0).RaftGroup
	s.Reports[1] = Report{
		Node:       1,
		Conditions: []Condition{{RaftGroup: raftGroup, Kind: LogCorrupt}},
		Lagging:    []LaggingReplica{{RaftGroup: raftGroup, Node: 3, Entries: 7}},
	}

	if findings := s.Assess().Findings; len(findings) != 1 || string(findings[0].Code) != string(LogCorrupt) {
		t.Errorf("got findings %+v, want only the corrupt log", findings)
	}
}

func TestCausesKeepsCorruptLogSeparate(t *testing.T) {
	s := newTestCluster(t)
	corrupt := Condition{RaftGroup: s.Image.Partition("t", 2).RaftGroup, Kind: LogCorrupt}
	s.Reports[3] = Report{Node: 3, Conditions: []Condition{corrupt, {Kind: NodeImpaired}}}
	checkLines(t, formatCounts(s.countCauses()), "corrupt-log 3 critical: 1", "node-impaired 3 warning: 1")
}

func TestCausesAttributesFailingRequestsToFaultOfNode(t *testing.T) {
	s := newTestCluster(t)
	failing := Condition{RaftGroup: s.Image.Partition("t", 0).RaftGroup, Kind: PartitionErrors}
	s.Reports[2] = Report{Node: 2, Conditions: []Condition{failing}}
	s.checkSingleCause(t, PartitionErrors)

	s.Reports[2] = Report{Node: 2, Conditions: []Condition{failing, {Kind: NodeImpaired}}}
	s.checkSingleCause(t, NodeImpaired)
}

func TestStarvationIsReportedOnlyInPlaceOfSymptoms(t *testing.T) {
	s := newTestCluster(t)
	s.Starved = map[metadata.NodeID]bool{1: true, 2: true, 3: true}
	checkLines(t, s.problems())

	s.fallBehind()
	if s.checkSingleCause(t, CPUStarved).Harmless() {
		t.Error("starvation with lagging replicas is harmless")
	}

	delete(s.Reports, 2)
	s.checkSingleCause(t, CPUStarved)

	s.Reports[2] = Report{Node: 2, Conditions: []Condition{{Kind: SlowDisk}}}
	s.checkSingleCause(t, SlowDisk)
}

func TestSlowWritesAloneAreHealthy(t *testing.T) {
	for _, kind := range []Kind{SlowDisk, CPUStarved} {
		s := newTestCluster(t)
		s.Reports[2] = Report{Node: 2, Conditions: []Condition{{Kind: kind}}}
		if !s.checkSingleCause(t, kind).Harmless() || !s.Assess().Healthy {
			t.Errorf("%s alone makes the cluster unhealthy", kind)
		}
	}
}
