package replica

import "sync/atomic"

// CacheBudget is memory that the replicas of a node can borrow for entries (see
// raft.Config.BorrowCache and raft.Unwritten). It is safe for concurrent use.
//
// Equal shares would not suffice, because a few busy partitions often have most of these entries.
type CacheBudget struct {
	Bytes int64
	lent  atomic.Int64 // at most Bytes
}

// cacheLoan is one replica's part of a CacheBudget.
type cacheLoan struct {
	budget *CacheBudget // may be nil
	bytes  int64
}

// resize changes the loan to the wanted size, or as close to it as the budget allows. It returns
// the new size.
func (l *cacheLoan) resize(wanted uint64) uint64 {
	if l.budget == nil || int64(wanted) == l.bytes {
		return uint64(l.bytes)
	}

	for {
		lent := l.budget.lent.Load()
		lentToOthers := lent - l.bytes
		granted := min(int64(wanted), l.budget.Bytes-lentToOthers)

		if l.budget.lent.CompareAndSwap(lent, lentToOthers+granted) {
			l.bytes = granted
			return uint64(granted)
		}
	}
}
