// Package reqmem charges the memory of HTTP requests to their tenants (ADR 21).
//
// A server opens an account for each request with Budget.Open, and authentication assigns it to a
// principal with SetTenant. Code that expands input calls Reserve with the request's context before
// it allocates. Without an account, all reservations succeed. All functions are safe for concurrent
// use.
package reqmem

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

const (
	// SmallRequestBytes is the memory that a request can reserve without waiting, so that large
	// requests cannot block probes and lookups. The connection limit bounds the total.
	SmallRequestBytes = 32 << 10
	// maxOverLimit is the number of tenants, other than one administrator, that can each have a
	// request above their limit.
	maxOverLimit = 2
)

// ErrExhausted means that the request's context ended while it waited for memory.
var ErrExhausted = errors.New("concurrent requests have exhausted this principal's request memory; retry later")

// Budget limits the memory of requests by tenant; see fairshare.Usage.Load.
//
// Requests reserve incrementally and can be larger than the capacity. To guarantee progress, one
// request of a tenant may exceed the limit. Callers must therefore bound the size of each request.
type Budget struct {
	capacity int64
	onChange func(t fairshare.Tenant, before, after int64)

	mu        sync.Mutex
	usage     fairshare.Usage
	overLimit []*account    // requests that may exceed the limit; at most one per tenant
	waiting   []*account    // one entry per waiting reservation
	released  chan struct{} // closed when memory is released; nil without waiters
}

// NewBudget returns a budget of capacity bytes. If onChange is not nil, it receives each change of
// a tenant's usage while the budget is locked.
func NewBudget(capacity int64, onChange func(t fairshare.Tenant, before, after int64)) *Budget {
	return &Budget{capacity: capacity, onChange: onChange}
}

// Used returns the reserved bytes of all tenants.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usage.Total()
}

// account is the memory of one request. It is guarded by budget.mu.
type account struct {
	budget *Budget
	tenant fairshare.Tenant
	bytes  int64
	closed bool
}

type accountKey struct{}

// Open returns a context with a new account of t. The caller must call closeAccount, which releases
// all reservations. Work that outlives the account is not charged.
func (b *Budget) Open(ctx context.Context, t fairshare.Tenant) (accountCtx context.Context, closeAccount func()) {
	a := &account{budget: b, tenant: t}
	return context.WithValue(ctx, accountKey{}, a), func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		a.addLocked(-a.bytes)
		a.closed = true
	}
}

// SetTenant transfers the account of ctx and its reservations to t. It does not wait.
func SetTenant(ctx context.Context, t fairshare.Tenant) {
	a, ok := ctx.Value(accountKey{}).(*account)
	if !ok {
		return
	}

	a.budget.mu.Lock()
	defer a.budget.mu.Unlock()
	if a.tenant != t {
		held := a.bytes
		a.addLocked(-held)
		a.tenant = t
		a.addLocked(held)
	}
}

// Reserve waits until n more bytes are available to the request, or returns ErrExhausted when ctx
// ends. The bytes are charged until the request ends or release is called. release is never nil
// and is idempotent.
//
// The caller must not hold a lock or slot that a request with reservations can wait for.
func Reserve(ctx context.Context, n int64) (release func(), err error) {
	a, ok := ctx.Value(accountKey{}).(*account)
	if !ok || n <= 0 {
		return func() {}, nil
	}

	for retry := a.tryAdd(n); retry != nil; retry = a.tryAdd(n) {
		if !a.wait(ctx, retry) {
			return func() {}, ErrExhausted
		}
	}
	return sync.OnceFunc(func() { Adjust(ctx, -n) }), nil
}

// Adjust charges n bytes that the request has already allocated, or releases them if n is negative.
// It does not wait, but later reservations of the tenant do.
func Adjust(ctx context.Context, n int64) {
	if a, ok := ctx.Value(accountKey{}).(*account); ok {
		a.budget.mu.Lock()
		defer a.budget.mu.Unlock()
		a.addLocked(max(n, -a.bytes))
	}
}

// BlocksOthers reports whether the request is above its limit while another request waits for its
// turn to exceed the limit. Requests within their limit never prevent progress.
func BlocksOthers(ctx context.Context) bool {
	a, ok := ctx.Value(accountKey{}).(*account)
	if !ok {
		return false
	}

	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	if !slices.Contains(b.overLimit, a) {
		return false
	}
	return slices.ContainsFunc(b.waiting, func(w *account) bool {
		// The waiter of another tenant that is already over its limit waits for that tenant's request.
		return w.tenant.ID == a.tenant.ID || !b.isOverLimitLocked(w.tenant)
	})
}

// wait reports whether retry was closed before ctx ended.
func (a *account) wait(ctx context.Context, retry <-chan struct{}) bool {
	b := a.budget
	b.mu.Lock()
	b.waiting = append(b.waiting, a)
	b.mu.Unlock()

	defer func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		i := slices.Index(b.waiting, a)
		b.waiting = slices.Delete(b.waiting, i, i+1)
	}()

	select {
	case <-retry:
		return true
	case <-ctx.Done():
		return false
	}
}

// tryAdd reserves n bytes and returns nil, or returns a channel to wait on before retrying.
func (a *account) tryAdd(n int64) <-chan struct{} {
	b := a.budget
	b.mu.Lock()
	defer b.mu.Unlock()

	switch {
	case a.closed, a.bytes+n <= SmallRequestBytes, a.fitsLocked(n), slices.Contains(b.overLimit, a):
		// The request needs no new permission to exceed the limit.
	case a.mayExceedLocked():
		b.overLimit = append(b.overLimit, a)
	default:
		if b.released == nil {
			b.released = make(chan struct{})
		}
		return b.released
	}

	a.addLocked(n)
	return nil
}

func (a *account) fitsLocked(n int64) bool {
	return a.budget.usage.Load(a.tenant, a.budget.capacity)+n <= a.budget.capacity
}

func (b *Budget) isOverLimitLocked(t fairshare.Tenant) bool {
	return slices.ContainsFunc(b.overLimit, func(h *account) bool { return h.tenant.ID == t.ID })
}

func (a *account) mayExceedLocked() bool {
	holders := a.budget.overLimit
	if a.budget.isOverLimitLocked(a.tenant) {
		return false
	}

	adminSlotFree := len(holders) == maxOverLimit
	return len(holders) < maxOverLimit || (a.tenant.Admin && adminSlotFree)
}

// addLocked adjusts the account by n bytes. A release wakes all waiters.
func (a *account) addLocked(n int64) {
	if a.closed || n == 0 {
		return
	}

	b := a.budget
	before := b.usage.Used(a.tenant)
	a.bytes += n
	b.usage.Add(a.tenant, n)
	if b.onChange != nil {
		b.onChange(a.tenant, before, before+n)
	}

	if n > 0 {
		return
	}
	b.overLimit = slices.DeleteFunc(b.overLimit, func(h *account) bool {
		return h.bytes <= SmallRequestBytes || h.fitsLocked(0)
	})

	if b.released != nil {
		close(b.released)
		b.released = nil
	}
}
