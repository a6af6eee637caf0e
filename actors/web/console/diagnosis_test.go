package console

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
)

func TestGroupSampleCacheIsBounded(t *testing.T) {
	var c groupSampleCache
	for second := range int64(100) {
		for user := range maxSampledGroups + 1 {
			c.add(groupViewer{fmt.Sprint(user), "g"}, diagnosis.Sample{Time: time.Unix(second, 0)})
		}
	}
	history := c.add(groupViewer{"0", "g"}, diagnosis.Sample{Time: time.Unix(100, 0)})
	want := int(groupSampleRetention / minGroupSampleInterval)
	if len(history) != want || len(c.samples) != maxSampledGroups {
		t.Errorf("got %d samples and %d groups, want %d and %d", len(history), len(c.samples), want, maxSampledGroups)
	}
}

// A page without findings would suggest that the group is healthy.
func TestDiagnoseGroupReportsMissingEvidence(t *testing.T) {
	for _, g := range []adminclient.Group{{Err: context.DeadlineExceeded}, {CommittedErr: context.DeadlineExceeded}} {
		got := new(Console).diagnoseGroup(t.Context(), &userClient{}, &group{Group: g})
		if !diagnosis.Has(got, diagnosis.Inconclusive) {
			t.Errorf("%+v: got %+v, want an inconclusive finding", g, got)
		}
	}
}
