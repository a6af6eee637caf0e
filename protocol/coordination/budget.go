package coordination

import (
	"math"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// Budget is a memory budget shared by state machines. It is safe for concurrent use.
type Budget interface {
	// Charge adds bytes to the owner's usage; a negative value releases memory. It may exceed the
	// limit, because state in the log must always be loaded.
	Charge(owner fairshare.ID, bytes int64)
	// Available returns the number of bytes that t may still allocate.
	Available(t fairshare.Tenant) int64
	// Reserve returns the budget's reserve, or nil if it has none.
	Reserve() *Reserve
}

// Account tracks one state machine's usage of a Budget. All memory of a key, such as a group ID, is
// charged to one owner: the tenant that created the key or last enlarged it.
type Account struct {
	budget Budget
	usage  fairshare.Usage
	byKey  map[string]allocation // a key is deleted when its usage reaches zero

	reserve      *Reserve        // may be nil
	loans        map[string]loan // keys whose latest growth was admitted from the reserve
	lastBorrower string          // key of the latest loan, which may never have been charged

	caller    fairshare.Tenant
	hasCaller bool
}

type allocation struct {
	owner fairshare.ID
	bytes int64
}

// NewAccount returns an empty account. A nil budget is unlimited.
func NewAccount(b Budget) Account {
	a := Account{budget: b, byKey: make(map[string]allocation), loans: make(map[string]loan)}
	if b != nil {
		a.reserve = b.Reserve()
	}
	return a
}

// RunAs calls f with caller as the requesting tenant. Outside of RunAs, growth is attributed to the
// key's owner. Calls must not be nested.
func (a *Account) RunAs(caller fairshare.Tenant, f func()) {
	a.caller = caller
	a.hasCaller = true
	f()
	a.caller = fairshare.Tenant{}
	a.hasCaller = false
}

// allocationOf returns the allocation of key. A new key belongs to the caller.
func (a *Account) allocationOf(key string) allocation {
	if e, ok := a.byKey[key]; ok {
		return e
	}
	return allocation{owner: a.caller.ID}
}

// Owner returns the tenant to which key is charged, or would be if it were created now.
func (a *Account) Owner(key string) fairshare.ID { return a.allocationOf(key).owner }

// setOwner transfers the memory of key, if it has any, to owner.
func (a *Account) setOwner(key string, owner fairshare.ID) {
	if e, ok := a.byKey[key]; ok && e.owner != owner {
		a.chargeOwner(e.owner, -e.bytes)
		a.chargeOwner(owner, e.bytes)
		a.byKey[key] = allocation{owner: owner, bytes: e.bytes}
	}
}

// Charge adds bytes to the usage of key. A negative value releases memory. Releasing all memory of a
// key also resets its owner, so replacing a value must charge the difference.
func (a *Account) Charge(key string, bytes int64) {
	if bytes == 0 {
		return
	}

	alloc := a.allocationOf(key)
	a.chargeOwner(alloc.owner, bytes)
	alloc.bytes += bytes

	if alloc.bytes == 0 {
		delete(a.byKey, key)
		a.endLoan(key)
	} else {
		a.byKey[key] = alloc
		a.resizeLoan(key, alloc.bytes)
	}
}

func (a *Account) chargeOwner(owner fairshare.ID, bytes int64) {
	a.usage.Add(fairshare.Tenant{ID: owner}, bytes)
	if a.budget != nil {
		a.budget.Charge(owner, bytes)
	}
}

// Available returns the number of bytes that owner may still allocate.
func (a *Account) Available(owner fairshare.ID) int64 {
	if a.budget == nil {
		return math.MaxInt64
	}
	isAdmin := a.caller.Admin && a.caller.ID == owner
	return a.budget.Available(fairshare.Tenant{ID: owner, Admin: isAdmin})
}

// AdmitGrowth reports whether key may grow by bytes. The caller becomes the owner if the entire key
// fits within its limit. Otherwise the growth must fit within the limits of both the caller and the
// owner, so that a shared key does not bypass either limit.
func (a *Account) AdmitGrowth(key string, bytes int64) bool {
	if bytes <= 0 {
		return true
	}

	alloc := a.allocationOf(key)

	// Limit each key even while memory is free, so that one large group cannot lock out the other
	// groups of its tenant.
	if a.reserve != nil && alloc.bytes+bytes > a.reserve.PoolBytes/maxKeyDivisor {
		return false
	}

	if a.hasCaller && a.caller.ID != alloc.owner {
		switch available := a.Available(a.caller.ID); {
		case available >= alloc.bytes+bytes:
			a.setOwner(key, a.caller.ID)
			return true
		case available < bytes:
			return false
		}
	}

	return a.Available(alloc.owner) >= bytes
}

// WithinFairShare reports whether, after charging bytes, the caller's remaining budget would be at
// least as large as its usage in this account.
func (a *Account) WithinFairShare(bytes int64) bool {
	remaining := a.Available(a.caller.ID) - bytes
	used := a.usage.Used(a.caller) + bytes
	return remaining >= used
}

// Used returns the number of bytes currently charged.
func (a *Account) Used() int64 { return a.usage.Total() }

// LargestKey returns the key that uses the most memory. It takes time linear in the number of keys.
func (a *Account) LargestKey() (key string, bytes int64) {
	return fairshare.Largest(a.byKey, func(e allocation) int64 { return e.bytes })
}

// Close releases all charged memory.
func (a *Account) Close() {
	for _, e := range a.byKey {
		a.chargeOwner(e.owner, -e.bytes)
	}
	clear(a.byKey)

	for key := range a.loans {
		a.endLoan(key)
	}
}
