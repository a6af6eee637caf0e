package main

import (
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/actors/diagnosis"
	"github.com/troupe-mq/troupe/actors/node/health"
)

func TestExplainUploadsSelectsRelevantFindings(t *testing.T) {
	e := explainUploads(health.Cluster{
		Problems: []health.Problem{{Kind: health.UploadStalled}},
		Findings: []diagnosis.Finding{
			{Code: diagnosis.Rebalancing}, {Code: "upload-stalled"}, {Code: diagnosis.OpenTransaction},
		},
	})
	if !strings.Contains(e.Summary, "stalled") || len(e.Causes) != 2 || diagnosis.Has(e.Causes, diagnosis.Rebalancing) {
		t.Errorf("explanation = %+v", e)
	}
}

func TestExplainUploadsReportsFailedReads(t *testing.T) {
	e := explainUploads(health.Cluster{
		Problems: []health.Problem{{Kind: "remote-read-failing"}},
		Findings: []diagnosis.Finding{{Code: "remote-read-failing"}},
	})
	if !strings.Contains(e.Summary, "failing operations: 1") || len(e.Causes) != 1 {
		t.Errorf("explanation = %+v", e)
	}
}
