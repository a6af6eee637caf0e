package coordination

// Sooner returns the earlier of two deadlines, where 0 is never.
func Sooner(a, b int64) int64 {
	if a == 0 || b != 0 && b < a {
		return b
	}
	return a
}
