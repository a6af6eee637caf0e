// Package fairshare divides a shared resource pool among tenants (ADR 21).
//
// A pool records its allocations in a Usage. If allocations cannot be revoked, the pool compares
// Usage.Load with its capacity before it allocates. Otherwise a full pool evicts an allocation of
// Usage.Victim. In both cases a sole tenant can use the entire capacity.
package fairshare

import (
	"crypto/sha256"
	"encoding/binary"
)

// ID identifies a tenant. Zero is the anonymous principal, which also owns unattributed state.
type ID uint64

// IDOf returns the ID of a principal or source address: the first 8 bytes of its SHA-256 hash. IDs
// are persisted, so the hash must not change.
func IDOf(name string) ID {
	sum := sha256.Sum256([]byte(name))
	return ID(binary.BigEndian.Uint64(sum[:]))
}

// Tenant is a principal or, before authentication, a source address.
type Tenant struct {
	ID    ID   `json:"ID"`
	Admin bool `json:"Admin"` // the principal is a super user, and has a reserve in each pool
}

const (
	// headroomDivisor sets the fraction of other tenants' usage that does not count toward a tenant's load.
	headroomDivisor = 8
	// adminReserveDivisor sets the fraction of a pool that is always available to an administrator.
	adminReserveDivisor = 16
)

// Usage tracks a pool's usage by tenant. The zero value is empty. It is not safe for concurrent use.
type Usage struct {
	total    int64
	byTenant map[ID]tenantUsage // has no entries with zero usage

	capacity int64 // argument of the last Load call
	excess   int64 // sum of each tenant's usage above capacity

	largest largestTenant // cached for Victim until the next Add
}

// largestTenant is the tenant with the highest usage above its reserve.
type largestTenant struct {
	known bool
	id    ID
	used  int64
}

type tenantUsage struct {
	used  int64
	admin bool
}

// Add charges n units to t. A negative value releases them.
func (u *Usage) Add(t Tenant, n int64) {
	if n == 0 {
		return
	}
	if u.byTenant == nil {
		u.byTenant = make(map[ID]tenantUsage)
	}

	before := u.Used(t)
	after := before + n
	u.total += n
	u.largest = largestTenant{}
	u.excess += max(after-u.capacity, 0) - max(before-u.capacity, 0)

	if after == 0 {
		delete(u.byTenant, t.ID)
	} else {
		u.byTenant[t.ID] = tenantUsage{used: after, admin: t.Admin}
	}
}

// Total returns the usage of all tenants.
func (u *Usage) Total() int64 { return u.total }

// Used returns the usage of t.
func (u *Usage) Used(t Tenant) int64 { return u.byTenant[t.ID].used }

// IsBelowAverage reports whether t uses less than the average tenant.
func (u *Usage) IsBelowAverage(t Tenant) bool { return u.Used(t)*int64(len(u.byTenant)) < u.total }

// Load returns the usage that counts against capacity when t allocates: its own usage plus 7/8 of the
// other tenants' usage. The largest tenant therefore reaches the capacity first, and the total
// stays below 8/7 of the capacity plus the administrators' reserves.
//
// A pool may have to accept more, such as an oversized request or replayed state. A tenant's usage
// above the capacity counts only against that tenant.
func (u *Usage) Load(t Tenant, capacity int64) int64 {
	if capacity != u.capacity {
		u.capacity = capacity
		u.excess = 0
		for _, e := range u.byTenant {
			u.excess += max(e.used-capacity, 0)
		}
	}

	own := u.Used(t)
	others := u.total - u.excess - min(own, capacity)
	others -= others / headroomDivisor
	if t.Admin {
		others = min(others, capacity-capacity/adminReserveDivisor)
	}
	return own + others
}

// Victim returns the tenant that must release resources when t needs n more units of a full pool. That
// is the largest tenant after the allocation, not counting the administrators' reserves. Ties select
// t, then the highest ID.
//
// Only the first call after a change takes time linear in the number of tenants, so the requests
// that a full pool rejects are cheap.
func (u *Usage) Victim(t Tenant, n int64) ID {
	if !u.largest.known {
		u.largest = u.findLargest()
	}

	own := u.aboveReserve(tenantUsage{used: u.Used(t) + n, admin: t.Admin})
	if u.largest.known && u.largest.used > own {
		return u.largest.id
	}
	return t.ID
}

// findLargest returns the largest tenant, which is unknown if the pool is empty. Ties select the
// highest ID.
func (u *Usage) findLargest() (largest largestTenant) {
	for id, e := range u.byTenant {
		used := u.aboveReserve(e)
		winsTie := used == largest.used && id > largest.id
		if !largest.known || used > largest.used || winsTie {
			largest = largestTenant{known: true, id: id, used: used}
		}
	}
	return largest
}

func (u *Usage) aboveReserve(e tenantUsage) int64 {
	if e.admin {
		return e.used - max(u.total/adminReserveDivisor, 1)
	}
	return e.used
}
