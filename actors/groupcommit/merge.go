package groupcommit

import "github.com/troupe-mq/troupe/storage"

// Merge converts a group of writes to transactions, merging each replica's appends where possible
// and omitting barriers. The result is at most one transaction, unless a single oversized write is
// split into several, which must be written in order.
func Merge(g []Write) [][]storage.Append {
	switch {
	case len(g) == 1 && g[0].isBarrier():
		return nil
	case len(g) == 1:
		return splitAppend(g[0].Append)
	}
	indexByReplica := make(map[storage.ReplicaID]int, len(g))
	merged := make([]storage.MergedAppend, 0, len(g))
	for i := range g {
		if g[i].isBarrier() {
			continue
		}
		a := &g[i].Append
		k, known := indexByReplica[a.State.Replica]
		if known && merged[k].Merge(a) {
			continue
		}
		indexByReplica[a.State.Replica] = len(merged)
		merged = append(merged, storage.MergedAppend{Append: *a})
	}
	if len(merged) == 0 {
		return nil
	}
	appends := make([]storage.Append, len(merged))
	for i, p := range merged {
		appends[i] = p.Append
	}
	return [][]storage.Append{appends}
}

// splitAppend splits a into valid appends that each fit in a transaction. The checkpoint goes with
// the first part that reaches its index, because the new log start, which every part carries, may
// require it.
func splitAppend(a storage.Append) [][]storage.Append {
	var parts [][]storage.Append
	for !fitsTransaction(&a) && len(a.Entries) > 1 {
		part := a
		for len(part.Entries) > 1 && !fitsTransaction(&part) {
			part.Entries = part.Entries[:len(part.Entries)/2]
		}
		last := part.Entries[len(part.Entries)-1]
		part.State.Last = storage.Position{Index: last.GetIndex(), Term: last.GetTerm()}
		part.State.Commit = min(part.State.Commit, part.State.Last.Index)
		if a.Checkpoint != nil && a.Checkpoint.Index <= part.State.Last.Index {
			a.Checkpoint = nil
		} else {
			part.Checkpoint = nil
		}
		parts = append(parts, []storage.Append{part})
		a.Entries = a.Entries[len(part.Entries):]
	}
	return append(parts, []storage.Append{a})
}

func fitsTransaction(a *storage.Append) bool { return a.Cost().Fits() }
