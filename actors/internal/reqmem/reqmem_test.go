package reqmem

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

const capacity = 8 << 20

// open returns an account whose context has ended, so that a reservation fails instead of waiting.
func open(b *Budget, t fairshare.Tenant) (context.Context, func()) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return b.Open(ctx, t)
}

func TestReserveLimitsEachTenant(t *testing.T) {
	b := NewBudget(capacity, nil)
	for _, step := range []struct {
		name   string
		tenant fairshare.Tenant
		bytes  int64
		want   error
	}{
		{"entire capacity", fairshare.Tenant{ID: 1}, capacity, nil},
		{"first request over the limit", fairshare.Tenant{ID: 1}, 2 * capacity, nil},
		{"second request over the limit", fairshare.Tenant{ID: 1}, SmallRequestBytes + 1, ErrExhausted},
		{"small request", fairshare.Tenant{ID: 1}, SmallRequestBytes, nil},
		{"headroom of a second tenant", fairshare.Tenant{ID: 2}, capacity / 8, nil},
		{"second tenant over the limit", fairshare.Tenant{ID: 2}, capacity, nil},
		{"third tenant over the limit", fairshare.Tenant{ID: 3}, capacity, ErrExhausted},
		{"administrator over the limit", fairshare.Tenant{ID: 4, Admin: true}, capacity, nil},
		{"second administrator over the limit", fairshare.Tenant{ID: 5, Admin: true}, capacity, ErrExhausted},
	} {
		ctx, _ := open(b, step.tenant)
		_, err := Reserve(ctx, step.bytes)
		if !errors.Is(err, step.want) {
			t.Fatalf("%s: got %v, want %v", step.name, err, step.want)
		}
	}
}

func TestIncrementalReservationsDoNotDeadlock(t *testing.T) {
	b := NewBudget(capacity, nil)
	var requests sync.WaitGroup
	for i := range 50 {
		requests.Go(func() {
			ctx, closeAccount := b.Open(t.Context(), fairshare.Tenant{ID: fairshare.ID(i % 5)})
			defer closeAccount()
			for range 10 {
				_, err := Reserve(ctx, capacity/4)
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	requests.Wait()
	if b.Used() != 0 || len(b.overLimit) != 0 {
		t.Errorf("idle budget has %d bytes and %d requests over the limit", b.Used(), len(b.overLimit))
	}
}

func TestAccountReleasesOnce(t *testing.T) {
	used := map[fairshare.ID]int64{}
	b := NewBudget(capacity, func(t fairshare.Tenant, before, after int64) { used[t.ID] += after - before })
	ctx, closeAccount := open(b, fairshare.Tenant{ID: 1})
	first, _ := Reserve(ctx, 100)
	second, _ := Reserve(ctx, 10)
	SetTenant(ctx, fairshare.Tenant{ID: 2})
	first()
	first()
	if used[1] != 0 || used[2] != 10 {
		t.Errorf("usage is %v, want 10 bytes of tenant 2", used)
	}
	closeAccount()
	second()
	_, err := Reserve(ctx, 2*capacity)
	if err != nil || used[2] != 0 {
		t.Errorf("closed account: usage %v, error %v", used, err)
	}
}

func TestBlocksOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := NewBudget(capacity, nil)
		reserve := func(id fairshare.ID) (context.Context, func()) {
			ctx, cancel := context.WithCancel(t.Context())
			ctx, _ = b.Open(ctx, fairshare.Tenant{ID: id})
			go func() { _, _ = Reserve(ctx, capacity) }()
			synctest.Wait()
			return ctx, cancel
		}
		withinLimit, _ := reserve(1)
		first, _ := reserve(1)
		second, _ := reserve(2)
		for waiter, want := range map[fairshare.ID][3]bool{
			1: {false, true, false}, 2: {false, false, true}, 3: {false, true, true},
		} {
			_, cancel := reserve(waiter)
			got := [3]bool{BlocksOthers(withinLimit), BlocksOthers(first), BlocksOthers(second)}
			if got != want {
				t.Errorf("tenant %d waits: got %v, want %v", waiter, got, want)
			}
			cancel()
		}
	})
}
