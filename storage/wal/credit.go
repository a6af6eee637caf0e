package wal

// credit is how many bytes of large writes may go to the log, from 0 to mostCredit. Small writes
// earn it. On its way to Badger a large write keeps them waiting three times as long, so where they
// are many it is worth being written twice. A flood, in which few are small, is written once.
type credit int64

const (
	earned     = 16 << 10 // by each small write
	mostCredit = layerBytes
	// mostOnCredit is the largest write that credit covers: the largest batch that Kafka takes by
	// default, and what has queued beside it.
	mostOnCredit = 3 << 19
)

// covers reports whether a large write with so many bytes of data may go to the log.
func (c credit) covers(bytes int64) bool { return bytes <= min(int64(c), mostOnCredit) }

// after returns what there is once a write has gone to the log.
func (c credit) after(w *write) credit {
	if w.bulk() {
		return c - credit(w.dataBytes())
	}
	return min(c+earned, mostCredit)
}
