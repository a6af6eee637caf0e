package metadata

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func quotaOf(user string, set map[string]*float64) Command {
	return Command{AlterClientQuotas: &AlterClientQuotas{[]QuotaChange{{Entity: QuotaEntity{User: user}, Set: set}}}}
}

func TestClientQuotas(t *testing.T) {
	h, rate := newExtendedHouse(t), 1024.5
	h.must(quotaOf("a", map[string]*float64{"producer_byte_rate": &rate, "consumer_byte_rate": &rate}))
	h.must(quotaOf(DefaultEntity, map[string]*float64{"producer_byte_rate": &rate}))
	before := h.m.Image().Quotas
	h.must(quotaOf("a", map[string]*float64{"producer_byte_rate": nil}))
	if got := fmt.Sprint(h.m.Image().Quotas.All()); got != "[{{\x00   } map[producer_byte_rate:1024.5] } {{a   } map[consumer_byte_rate:1024.5] }]" {
		t.Errorf("%q", got)
	}
	if len(before.ByEntity[QuotaEntity{User: "a"}].Limits) != 2 {
		t.Error("quotas that readers hold have changed")
	}
	again := NewMachine()
	if err := again.Restore(golden(t, "snapshot-quotas", h.m.Snapshot())); err != nil || !again.Image().Equal(h.m.Image()) {
		t.Errorf("restored as %+v (%v)", again.Image().Quotas, err)
	}
	h.must(quotaOf("a", map[string]*float64{"consumer_byte_rate": nil, "none": nil}))
	if h.must(quotaOf(DefaultEntity, map[string]*float64{"producer_byte_rate": nil})).Quotas != nil {
		t.Error("none are left, and yet there are some")
	}
	if err := h.refused(quotaOf(strings.Repeat("u", maxQuotaNamesBytes+1), map[string]*float64{"x": &rate})); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	many := &AlterClientQuotas{make([]QuotaChange, MaxQuotas+1)}
	for at := range many.Entries {
		many.Entries[at] = QuotaChange{Entity: QuotaEntity{User: fmt.Sprint(at)}, Set: map[string]*float64{"x": &rate}}
	}
	if err := h.refused(Command{AlterClientQuotas: many}); !errors.Is(err, kerr.PolicyViolation) {
		t.Error(err)
	}
	if err := newHouseOfThisBuild(t, 1).refused(quotaOf("a", nil)); !errors.Is(err, kerr.UnsupportedVersion) {
		t.Error(err)
	}
}
