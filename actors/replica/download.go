package replica

import "sync/atomic"

// DownloadBudget divides a window equally among the log downloads of a node. It is safe for concurrent
// use.
type DownloadBudget struct {
	Bytes  int64 // total size of the chunks that are requested but not yet durable
	active atomic.Int64
}

// downloadShare is one replica's part of a DownloadBudget.
type downloadShare struct {
	budget *DownloadBudget // may be nil
	active bool
}

// update records whether the replica is downloading, and returns its window in bytes.
func (s *downloadShare) update(active bool) int64 {
	switch {
	case s.budget == nil:
		return 0
	case active && !s.active:
		s.budget.active.Add(1)
	case !active && s.active:
		s.budget.active.Add(-1)
	}
	s.active = active

	if !active {
		return 0
	}
	return s.budget.Bytes / s.budget.active.Load()
}
