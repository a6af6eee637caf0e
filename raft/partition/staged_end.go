package partition

// StagedEnd returns the offset after all appended and staged records. They are committed once the
// high watermark reaches it. On a non-leader it equals End.
func (p *Partition) StagedEnd() int64 {
	if p.staged == nil {
		return p.End()
	}
	return p.staged.next
}
