package console

import (
	"context"
	"fmt"
	"io"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/diagnosis"
)

func TestGroupSampleCacheIsBounded(t *testing.T) {
	var c groupSampleCache
	for second := range int64(100) {
		for user := range 2 * maxSampledGroups {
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
	for _, g := range []*group{{err: context.DeadlineExceeded}, {offsetsErr: context.DeadlineExceeded}} {
		got := new(Console).diagnoseGroup(t.Context(), &userClient{}, g)
		if !diagnosis.Has(got, diagnosis.Inconclusive) {
			t.Errorf("%+v: got %+v, want an inconclusive finding", g, got)
		}
	}
}

func TestIsConnectionFailure(t *testing.T) {
	for cause, want := range map[error]bool{io.EOF: true, net.ErrClosed: true, kerr.CoordinatorNotAvailable: false} {
		if got := isConnectionFailure(&kadm.ShardErrors{Errs: []kadm.ShardError{{Err: cause}}}); got != want {
			t.Errorf("%v: got %t, want %t", cause, got, want)
		}
	}
}
