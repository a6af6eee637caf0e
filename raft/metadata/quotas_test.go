package metadata

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func alterQuotaCommand(user string, set map[string]*float64) Command {
	return Command{AlterClientQuotas: &AlterClientQuotas{[]QuotaChange{{Entity: QuotaEntity{User: user}, Set: set}}}}
}

func TestClientQuotas(t *testing.T) {
	h, rate := newFixture(t, 1), 1024.5
	h.mustApply(alterQuotaCommand("a", map[string]*float64{"producer_byte_rate": &rate, "consumer_byte_rate": &rate}))
	h.mustApply(alterQuotaCommand(DefaultEntity, map[string]*float64{"producer_byte_rate": &rate}))
	before := h.m.Image().Quotas
	h.mustApply(alterQuotaCommand("a", map[string]*float64{"producer_byte_rate": nil}))
	if got := fmt.Sprint(
		h.m.Image().Quotas.All()); got != "[{{\x00   } map[producer_byte_rate:1024.5] } {{a   } map[consumer_byte_rate:1024.5] }]" {
		t.Errorf("%q", got)
	}
	if len(before.ByEntity[QuotaEntity{User: "a"}].Limits) != 2 {
		t.Error("previous quotas were mutated")
	}
	restored := NewMachine()
	if err := restored.Restore(checkGolden(t, "snapshot-quotas", h.m.Snapshot())); err != nil ||
		!restored.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %+v (%v)", restored.Image().Quotas, err)
	}
	h.mustApply(alterQuotaCommand("a", map[string]*float64{"consumer_byte_rate": nil, "none": nil}))
	if h.mustApply(alterQuotaCommand(DefaultEntity, map[string]*float64{"producer_byte_rate": nil})).Quotas != nil {
		t.Error("Quotas is non-nil after deleting all quotas")
	}
	if err := h.mustReject(alterQuotaCommand(strings.Repeat("u", maxQuotaNamesBytes+1),
		map[string]*float64{"x": &rate})); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	many := &AlterClientQuotas{make([]QuotaChange, MaxQuotas+1)}
	for at := range many.Entries {
		many.Entries[at] = QuotaChange{Entity: QuotaEntity{User: fmt.Sprint(at)}, Set: map[string]*float64{"x": &rate}}
	}
	if err := h.mustReject(Command{AlterClientQuotas: many}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
}
