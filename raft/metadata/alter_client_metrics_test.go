package metadata

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestSubscriptionsOfClientMetrics(t *testing.T) {
	h := newHouseAtLevel4(t, 1)
	value := func(s string) *string { return &s }
	alter := func(name string, set map[string]*string) Command {
		return Command{AlterClientMetrics: &AlterClientMetrics{Name: name, Set: set}}
	}
	h.must(alter("s", map[string]*string{"metrics": value("*"), "match": value("client_id=a")}))
	i := h.must(alter("s", map[string]*string{"match": nil}))
	if got := i.ClientMetrics["s"]; !maps.Equal(got, map[string]string{"metrics": "*"}) {
		t.Errorf("%v", got)
	}
	again := NewMachine()
	if err := again.Restore(golden(t, "snapshot-client-metrics", h.m.Snapshot())); err != nil || !again.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %v (%v)", again.Image().ClientMetrics, err)
	}
	for n := 1; n < maxClientMetrics; n++ {
		h.must(alter(fmt.Sprint("s", n), map[string]*string{"metrics": value("*")}))
	}
	if err := h.refused(alter("more", map[string]*string{"metrics": value("*")})); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	h.refused(alter("", map[string]*string{"metrics": value("*")}))
	if len(h.must(alter("s", map[string]*string{"metrics": nil})).ClientMetrics) != maxClientMetrics-1 {
		t.Error("one without settings is still there")
	}
	if err := newHouseOfThisBuild(t, 1).refused(alter("s", nil)); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Errorf("below the level: %v", err)
	}
}
