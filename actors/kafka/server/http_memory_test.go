package server

import (
	"testing"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/fairshare"
)

func TestHTTPRequestsTakeAtMostHalfOfRequestMemory(t *testing.T) {
	b := &requestBudget{limit: 64 << 20}
	budget, tenant := b.newHTTPBudget(), fairshare.Tenant{ID: 1}
	own, closeOwn := budget.Open(t.Context(), tenant)
	other, closeOther := budget.Open(t.Context(), fairshare.Tenant{ID: 2})
	reqmem.Adjust(own, 2*b.limit)
	reqmem.Adjust(other, 2*b.limit)

	first, second := &requestGrant{budget: b, tenant: tenant}, &requestGrant{budget: b, tenant: tenant}
	if first.tryAcquire(b.limit/2) != nil {
		t.Fatal("a Kafka request cannot use the other half of the pool")
	}
	retry := second.tryAcquire(1)
	if retry == nil {
		t.Fatal("HTTP requests do not count against the tenant's limit")
	}
	closeOwn()
	closeOther()
	select {
	case <-retry:
	default:
		t.Error("the release did not wake the Kafka request")
	}
	first.release()
	if b.usage.Total() != 0 {
		t.Errorf("idle pool has %d bytes", b.usage.Total())
	}
}
