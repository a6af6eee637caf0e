package member

// Interval returns a per-group duration setting in milliseconds. A nil Interval is 0 for all
// groups.
type Interval func(group string) int64

// FixedInterval returns an Interval of ms for all groups.
func FixedInterval(ms int64) Interval { return func(string) int64 { return ms } }

// ForGroup returns the interval for group in milliseconds.
func (i Interval) ForGroup(group string) int64 {
	if i == nil {
		return 0
	}
	return i(group)
}

// HasElapsed reports whether the group's interval has elapsed since last. It also returns true if
// last is in the future, which clock skew between coordinators can cause.
func (i Interval) HasElapsed(group string, last, now int64) bool {
	return now < last || now >= last+i.ForGroup(group)
}
