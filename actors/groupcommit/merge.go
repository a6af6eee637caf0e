package groupcommit

import "github.com/troupe-mq/troupe/storage"

// Merge converts a group of writes to one transaction, merging each replica's appends where
// possible and omitting barriers.
func Merge(g []Write) []storage.Append {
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

	appends := make([]storage.Append, len(merged))
	for i, p := range merged {
		appends[i] = p.Append
	}
	return appends
}
