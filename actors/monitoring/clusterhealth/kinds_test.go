package clusterhealth

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

func TestKindRowsAreComplete(t *testing.T) {
	for _, info := range kinds {
		if info.label == "" {
			t.Errorf("%s has no label", info.kind)
		}
		if (info.cause == "") != (info.remedy == "") {
			t.Errorf("%s: got cause %q and remedy %q, want both or neither", info.kind, info.cause, info.remedy)
		}
	}
}

func TestReportedClassificationAppliesOnlyToUnknownKinds(t *testing.T) {
	for name, tc := range map[string]struct {
		condition    Condition
		wantHealthy  bool
		wantSeverity Severity
	}{
		"harmless": {
			condition:   Condition{Kind: "future", Severity: Info, Harmless: true},
			wantHealthy: true, wantSeverity: Info,
		},
		"harmful":                {condition: Condition{Kind: "future", Severity: Critical}, wantSeverity: Critical},
		"severity without alert": {condition: Condition{Kind: "future", Severity: "urgent"}, wantSeverity: Warning},
		"known kind": {
			condition: Condition{Kind: LogCorrupt, Severity: Info, Harmless: true}, wantSeverity: Critical,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestCluster(t)
			s.Reports[2] = Report{Node: 2, Conditions: []Condition{tc.condition}}

			cause := s.checkSingleCause(t, tc.condition.Kind)

			if got := s.Assess().Healthy; got != tc.wantHealthy {
				t.Errorf("got healthy=%t, want %t", got, tc.wantHealthy)
			}
			if got := cause.Severity(); got != tc.wantSeverity {
				t.Errorf("got severity %s, want %s", got, tc.wantSeverity)
			}
		})
	}
}

func TestUnknownHarmlessKindExplainsNoSymptom(t *testing.T) {
	s := newTestCluster(t)
	s.fallBehind()
	s.Reports[2] = Report{Node: 2, Conditions: []Condition{{Kind: "future", Severity: Info, Harmless: true}}}

	checkLines(t, formatCounts(s.countCauses()), "future 2 info: 1", "lagging 2 warning: 1")
}

func TestFindingCodeIsIndependentOfReason(t *testing.T) {
	s := newTestCluster(t)
	raftGroup := s.Image.Partition("t", 0).RaftGroup
	hanging := OverdueTxn{RaftGroup: raftGroup, Producer: 7}
	s.Reports[2] = Report{Node: 2, Blockers: []Blocker{{RaftGroup: raftGroup, Reason: hanging.hangingReason()}}}

	if got := s.Assess().Findings; len(got) != 1 || got[0].Code != diagnosis.OpenTransaction {
		t.Errorf("got findings %+v for a blocker, want only %s", got, diagnosis.OpenTransaction)
	}

	s.Reports[2] = Report{Node: 2, OverdueTxns: []OverdueTxn{hanging}}
	s.CoordinatedProducers = map[int64]bool{}

	if got := s.Assess().Findings; len(got) != 1 || got[0].Code != diagnosis.HangingTransaction {
		t.Errorf("got findings %+v for an overdue transaction, want only %s", got, diagnosis.HangingTransaction)
	}
}
