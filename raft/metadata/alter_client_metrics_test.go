package metadata

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestAlterClientMetrics(t *testing.T) {
	h := newFixture(t, 1)
	value := func(s string) *string { return &s }
	alter := func(name string, set map[string]*string) Command {
		return Command{AlterClientMetrics: &AlterClientMetrics{Name: name, Set: set}}
	}
	h.mustApply(alter("s", map[string]*string{"metrics": value("*"), "match": value("client_id=a")}))
	i := h.mustApply(alter("s", map[string]*string{"match": nil}))
	if got := i.ClientMetrics["s"]; !maps.Equal(got, map[string]string{"metrics": "*"}) {
		t.Errorf("%v", got)
	}
	restored := NewMachine()
	if err := restored.Restore(checkGolden(t, "snapshot-client-metrics", h.m.Snapshot())); err != nil ||
		!restored.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %v (%v)", restored.Image().ClientMetrics, err)
	}
	for n := 1; n < maxClientMetrics; n++ {
		h.mustApply(alter(fmt.Sprint("s", n), map[string]*string{"metrics": value("*")}))
	}
	if err := h.mustReject(alter("more", map[string]*string{"metrics": value("*")})); !errors.Is(err,
		kerr.PolicyViolation) {
		t.Error(err)
	}
	h.mustReject(alter("", map[string]*string{"metrics": value("*")}))
	if len(h.mustApply(alter("s", map[string]*string{"metrics": nil})).ClientMetrics) != maxClientMetrics-1 {
		t.Error("empty subscription was not deleted")
	}
}
