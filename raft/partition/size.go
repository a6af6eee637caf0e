package partition

// Bytes estimates the partition's size in bytes from the segment count, to within two segments.
func (p *Partition) Bytes() int64 {
	return int64(len(p.segments.closed))*p.segments.targetBytes + p.segments.activeBytes
}

// Written returns the total batch bytes ever committed.
func (p *Partition) Written() int64 { return p.segments.bytes }
