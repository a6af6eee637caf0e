package coordination

import "github.com/troupe-mq/troupe/protocol/fairshare"

// Reserve is memory beyond a Budget's limit for clients that are active while the budget is full (ADR 21). It counts
// only the growth that it admitted, so state that is idle or was loaded after a failover does not consume it.
//
// Committed offsets cannot be evicted, so abandoned groups can fill a budget, and the members of
// active groups could then not rejoin. Growth that the budget rejects instead becomes a loan of its
// key, which is repaid as the key shrinks again. A higher limit on total usage for active clients
// would be simpler, but the idle state loaded after a failover would exceed it too.
type Reserve struct {
	Budget    Budget // accounts for the reserve
	Bytes     int64  // capacity of the reserve
	PoolBytes int64  // capacity of the budget that the reserve extends
}

// Priority is the number of thirds of the reserve that a kind of growth may fill. Growth that can become idle state
// has a lower priority, so that it cannot displace the clients of existing keys.
type Priority int64

// Priorities in ascending order.
const (
	Unreserved Priority = iota // cannot use the reserve
	NewKey                     // a key for an active client, such as the group of a joining member
	Retained                   // growth that outlives the client, such as the first offset of a partition
	Transient                  // growth that ends with a session or transaction
)

// In a budget with a reserve, one key may use 1/maxKeyDivisor of the budget and 1/maxLoanDivisor of the reserve.
const (
	maxKeyDivisor  = 2
	maxLoanDivisor = 8
)

// loan is the part of a key's memory that is also charged to the reserve. Loans are not persisted.
type loan struct {
	owner    fairshare.ID
	baseline int64 // size of the key when the loan started
	bytes    int64 // current size above baseline
}

// AdmitWithReserve is like AdmitGrowth, but uses the reserve if the budget is full.
func (a *Account) AdmitWithReserve(key string, bytes int64, p Priority) bool {
	if bytes <= 0 {
		return true
	}
	if a.AdmitGrowth(key, bytes) {
		a.endLoan(key)
		return true
	}

	alloc := a.allocationOf(key)
	l, ok := a.loans[key]
	if !ok {
		l = loan{owner: alloc.owner, baseline: alloc.bytes}
	}
	if !a.canBorrow(l, bytes, p) {
		return false
	}

	if _, exists := a.byKey[a.lastBorrower]; !exists { // its write failed
		a.endLoan(a.lastBorrower)
	}
	a.loans[key] = l
	a.lastBorrower = key
	return true
}

func (a *Account) canBorrow(l loan, bytes int64, p Priority) bool {
	r := a.reserve
	switch {
	case r == nil || l.bytes+bytes > r.Bytes/maxLoanDivisor:
		return false
	case a.Available(l.owner)-bytes < -r.PoolBytes: // each reload renews the reserve, so the total needs a limit
		return false
	case a.hasCaller && a.caller.ID != l.owner && a.Available(a.caller.ID) < bytes: // see AdmitGrowth
		return false
	}

	withheld := r.Bytes * int64(Transient-p) / int64(Transient)
	return r.Budget.Available(fairshare.Tenant{ID: l.owner})-withheld >= bytes
}

// resizeLoan updates the loan of key, if any, for the key's new size.
func (a *Account) resizeLoan(key string, size int64) {
	if l, ok := a.loans[key]; ok {
		bytes := max(size-l.baseline, 0)
		a.reserve.Budget.Charge(l.owner, bytes-l.bytes)
		l.bytes = bytes
		a.loans[key] = l
	}
}

func (a *Account) endLoan(key string) {
	a.resizeLoan(key, 0)
	delete(a.loans, key)
}
