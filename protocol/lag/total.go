package lag

// Total is the sum of a group's partitions. The zero value covers none.
type Total struct {
	Lag, Deleted int64 // of the partitions in which they are known
	// WithoutCommit is the number of offsets that Lag omits, because the group has no commit in
	// their partitions although it consumes their topics.
	WithoutCommit int64

	Measured    int // partitions with a commit and a known lag
	Unavailable int // partitions whose commit or bounds are unknown

	// Among the partitions of the topics that the group does not consume:
	hasEmpty, hasNonEmpty bool
}

// Add adds a partition. It adds nothing to the figures unless isConsumed is set, which means that
// the group has a commit in some partition of the topic.
func (t *Total) Add(p Partition, isConsumed bool) {
	switch {
	case !isConsumed:
		t.hasEmpty = t.hasEmpty || p.OffsetLag() == 0
		t.hasNonEmpty = t.hasNonEmpty || p.OffsetLag() != 0
	case p.Start < 0 || p.End < 0:
		t.Unavailable++
	case p.Committed < 0:
		t.WithoutCommit += p.OffsetsWithoutCommit()
	default:
		t.Measured++
		t.Lag += p.OffsetLag()
		t.Deleted += p.Deleted()
	}
}

// IsKnown reports whether the figures cover all consumed topics. Without any commit, they are known
// only if all partitions are empty.
func (t Total) IsKnown() bool {
	return t.Unavailable == 0 && (t.Measured > 0 || (t.hasEmpty && !t.hasNonEmpty))
}

// HasNoCommit reports whether the group has no commit in any of the partitions.
func (t Total) HasNoCommit() bool { return t.Measured+t.Unavailable == 0 }
