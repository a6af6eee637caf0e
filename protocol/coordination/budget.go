package coordination

// Budget is a memory budget shared by state machines. It is safe for concurrent use.
type Budget interface {
	// Charge adds bytes to the usage; a negative value releases memory. It may exceed the limit,
	// because state in the log must always be loaded.
	Charge(bytes int64)
	// Available returns the remaining budget in bytes.
	Available() int64
}

// Account tracks one state machine's usage of a Budget.
type Account struct {
	budget Budget
	used   int64
}

// NewAccount returns an empty account. A nil budget is unlimited.
func NewAccount(b Budget) Account { return Account{budget: b} }

// Charge adds bytes to the account and its budget. A negative value releases memory.
func (a *Account) Charge(bytes int64) {
	a.used += bytes
	if a.budget != nil && bytes != 0 {
		a.budget.Charge(bytes)
	}
}

// HasCapacity reports whether the budget has at least bytes available.
func (a *Account) HasCapacity(bytes int64) bool {
	return bytes <= 0 || a.budget == nil || a.budget.Available() >= bytes
}

// WithinFairShare reports whether, after charging bytes, the remaining budget would be at least as
// large as this account's usage.
func (a *Account) WithinFairShare(bytes int64) bool {
	return a.budget == nil || a.budget.Available()-bytes >= a.used+bytes
}

// Used returns the number of bytes currently charged.
func (a *Account) Used() int64 { return a.used }

// Close releases all charged memory.
func (a *Account) Close() { a.Charge(-a.used) }
