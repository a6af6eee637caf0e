package metadata

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestAlterClientMetrics(t *testing.T) {
	limitToInitialLevel(t)
	h := newFixture(t, 1)
	value := func(s string) *string { return &s }
	alter := func(name string, set map[string]*string) Command {
		return Command{AlterClientMetrics: &AlterClientMetrics{Name: name, Set: set}}
	}

	// A nil value deletes one setting.
	h.mustApply(alter("s", map[string]*string{"metrics": value("*"), "match": value("client_id=a")}))
	i := h.mustApply(alter("s", map[string]*string{"match": nil}))
	if got, want := i.ClientMetrics["s"], map[string]string{"metrics": "*"}; !maps.Equal(got, want) {
		t.Errorf("got subscription %v, want %v", got, want)
	}

	expectSameImage(t, mustRestore(t, checkGolden(t, "snapshot-client-metrics", h.m.Snapshot())), h.m)

	// Subscriptions are limited in number and need a name.
	for n := 1; n < maxClientMetrics; n++ {
		h.mustApply(alter(fmt.Sprint("s", n), map[string]*string{"metrics": value("*")}))
	}
	h.mustRejectWithCode(alter("more", map[string]*string{"metrics": value("*")}), kerr.PolicyViolation)
	h.mustReject(alter("", map[string]*string{"metrics": value("*")}))

	// Deleting the last setting deletes the subscription.
	i = h.mustApply(alter("s", map[string]*string{"metrics": nil}))
	if got, want := len(i.ClientMetrics), maxClientMetrics-1; got != want {
		t.Errorf("got %d subscriptions after emptying one, want %d", got, want)
	}
}
