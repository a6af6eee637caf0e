package member

// Interval tells how many ms a group takes for something, or are to lie between two of the same:
// each group may have its own setting. A nil one is 0.
type Interval func(group string) int64

// Every is the same interval for all groups.
func Every(ms int64) Interval { return func(string) int64 { return ms } }

// Of is that of a group.
func (i Interval) Of(group string) int64 {
	if i == nil {
		return 0
	}
	return i(group)
}

// Passed reports whether it has passed since the last, also if that lies ahead: another
// coordinator's clock wrote it.
func (i Interval) Passed(group string, last, now int64) bool {
	return now < last || now >= last+i.Of(group)
}
