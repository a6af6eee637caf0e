package main

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/protocol/adminapi"
)

func TestExplainUploadsSelectsRelevantFindings(t *testing.T) {
	e := explainUploads(adminapi.ClusterStatus{
		Problems: []adminapi.Problem{{Kind: "upload-stalled"}},
		Findings: []adminapi.Finding{
			{Code: "rebalancing"}, {Code: "upload-stalled"}, {Code: "open-transaction"},
		},
	})
	if !strings.Contains(e.Summary, "stalled") || len(e.Causes) != 2 || diagnosis.Has(e.Causes, diagnosis.Rebalancing) {
		t.Errorf("explanation = %+v", e)
	}
}

func TestExplainUploadsReportsFailedReads(t *testing.T) {
	e := explainUploads(adminapi.ClusterStatus{
		Problems: []adminapi.Problem{{Kind: "remote-read-failing"}},
		Findings: []adminapi.Finding{{Code: "remote-read-failing"}},
	})
	if !strings.Contains(e.Summary, "failing operations: 1") || len(e.Causes) != 1 {
		t.Errorf("explanation = %+v", e)
	}
}
