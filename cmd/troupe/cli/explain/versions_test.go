package explain

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

// The upgraded node 3 supplies the status, while the survey's observer considers it down.
func TestNodeThatReportsMismatchIsNotDown(t *testing.T) {
	s := newSurvey()
	s.Nodes[2] = diagnosis.Node{ID: 3, ProbeError: "timeout"}
	s.status = adminapi.ClusterStatus{
		Nodes: []adminapi.NodeHealth{{ID: 1}, {ID: 2}, {ID: 3, Up: true}},
		Problems: []adminapi.Problem{
			{Kind: "incompatible-version", Node: 1}, {Kind: "incompatible-version", Node: 2, RootCauseIndex: 1},
		},
		Findings: []adminapi.Finding{{Code: "incompatible-version"}},
	}

	causes := s.causesOfNode(s.diagnose(), 3)

	if len(causes) != 1 || causes[0].Code != "incompatible-version" {
		t.Errorf("got %+v, want only the mismatch", causes)
	}
}
