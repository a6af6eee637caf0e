package metadata

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func alterQuotaCommand(user string, set map[string]*float64) Command {
	return Command{AlterClientQuotas: &AlterClientQuotas{[]QuotaChange{{Entity: QuotaEntity{User: user}, Set: set}}}}
}

func TestClientQuotas(t *testing.T) {
	limitToInitialLevel(t)
	h := newFixture(t, 1)
	rate := 1024.5
	h.mustApply(alterQuotaCommand("a", map[string]*float64{"producer_byte_rate": &rate, "consumer_byte_rate": &rate}))
	h.mustApply(alterQuotaCommand(DefaultEntity, map[string]*float64{"producer_byte_rate": &rate}))
	before := h.m.Image().Quotas

	// A nil value deletes one limit, and only in the new image.
	h.mustApply(alterQuotaCommand("a", map[string]*float64{"producer_byte_rate": nil}))
	const want = "[{{\x00   } map[producer_byte_rate:1024.5] } {{a   } map[consumer_byte_rate:1024.5] }]"
	if got := fmt.Sprint(h.m.Image().Quotas.All()); got != want {
		t.Errorf("got quotas %q, want %q", got, want)
	}
	if got := before.ByEntity[QuotaEntity{User: "a"}].Limits; len(got) != 2 {
		t.Errorf("previous quotas were mutated: got %v, want 2 limits", got)
	}

	expectSameImage(t, mustRestore(t, checkGolden(t, "snapshot-quotas", h.m.Snapshot())), h.m)

	h.mustApply(alterQuotaCommand("a", map[string]*float64{"consumer_byte_rate": nil, "none": nil}))
	image := h.mustApply(alterQuotaCommand(DefaultEntity, map[string]*float64{"producer_byte_rate": nil}))
	if image.Quotas != nil {
		t.Errorf("got %+v after deleting all quotas, want nil", image.Quotas)
	}

	// Both the name length and the number of quotas are limited.
	longName := strings.Repeat("u", maxQuotaNamesBytes+1)
	h.mustRejectWithCode(alterQuotaCommand(longName, map[string]*float64{"x": &rate}), kerr.PolicyViolation)
	many := &AlterClientQuotas{make([]QuotaChange, MaxQuotas+1)}
	for at := range many.Entries {
		many.Entries[at] = QuotaChange{Entity: QuotaEntity{User: fmt.Sprint(at)}, Set: map[string]*float64{"x": &rate}}
	}
	h.mustRejectWithCode(Command{AlterClientQuotas: many}, kerr.PolicyViolation)
}
