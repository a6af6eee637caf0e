package schemaregistry

// batchCursor tracks the unchecked records of a batch. A pass visits them in order, and checks or
// defers each one. The next pass starts at the first deferred record.
type batchCursor struct {
	count   int32
	next    int32  // index of the current record, or count at the end of a pass
	restart int32  // index of this pass's first deferred record, or count
	checked []byte // a bit per record; maintained only from the first deferral
}

func newBatchCursor(from, count int32) batchCursor {
	return batchCursor{count: count, next: from, restart: count}
}

// isChecked reports whether an earlier pass has checked the current record.
func (c *batchCursor) isChecked() bool {
	return c.checked != nil && c.checked[c.next/8]&(1<<(c.next%8)) != 0
}

// finishRecord marks the current record as checked, and advances.
func (c *batchCursor) finishRecord() {
	if c.checked != nil {
		c.checked[c.next/8] |= 1 << (c.next % 8)
	}
	c.next++
}

// deferRecord leaves the current record for a later pass, and advances.
func (c *batchCursor) deferRecord() {
	if c.checked == nil {
		c.checked = make([]byte, c.count/8+1)
	}
	c.restart = min(c.restart, c.next)
	c.next++
}

func (c *batchCursor) isAtEnd() bool { return c.next == c.count }

// rewind starts the next pass. The cursor remains at the end if no record was deferred.
func (c *batchCursor) rewind() {
	c.next = c.restart
	c.restart = c.count
}
