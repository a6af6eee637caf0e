package console

import (
	"context"
	"errors"
	"fmt"
	"strings"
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

// A page with neither a finding nor a warning would suggest that the group is healthy.
func TestDiagnoseGroupReportsMissingEvidence(t *testing.T) {
	for _, g := range []adminclient.Group{{Err: context.DeadlineExceeded}, {CommittedErr: context.DeadlineExceeded}} {
		_, got := new(Console).diagnoseGroup(t.Context(), nil, &userClient{}, &group{Group: g})

		if want := context.DeadlineExceeded; !errors.Is(got, want) {
			t.Errorf("%+v: got error %v, want %v", g, got, want)
		}
	}
}

func TestGroupPageOmitsInconclusiveDiagnosis(t *testing.T) {
	c := startConsole(t, &fakeBroker{
		topics: map[string]int32{"orders": 1},
		groups: map[string]fakeGroup{"shipping": {topic: "orders", assignment: classicAssignment("orders", 1)}},
	})

	_, page := getPage(t, c, Path+"group?name=shipping")

	for text, want := range map[string]bool{"offset lag</dt><dd>700": true, "Diagnosis": false, "diagnose": false} {
		if got := strings.Contains(page, text); got != want {
			t.Errorf("page contains %q: got %t, want %t", text, got, want)
		}
	}
}
