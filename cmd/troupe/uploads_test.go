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
