package coordination

// EarlierDeadline returns the earlier of two deadlines. Zero means no deadline.
func EarlierDeadline(a, b int64) int64 {
	if a == 0 || (b != 0 && b < a) {
		return b
	}
	return a
}
