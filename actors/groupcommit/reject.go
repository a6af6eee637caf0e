package groupcommit

import (
	"errors"
	"maps"
	"slices"

	"github.com/troupe-mq/troupe/storage"
)

// isRejection reports whether err means that the store rejected a Write without applying it. After
// other errors the outcome is unknown.
func isRejection(err error) bool {
	return errors.Is(err, storage.ErrInvalidAppend) || errors.Is(err, storage.ErrRemoved)
}

// isLogWrite reports whether w is neither a removal nor a quarantine.
func (w Write) isLogWrite() bool { return !w.Append.Remove && !w.Append.Quarantine }

// filterRejected fails the log writes of previously rejected replicas and returns the remaining
// writes.
func (wr *Writer) filterRejected(group []Write) []Write {
	wr.mu.Lock()
	rejected := wr.rejected
	wr.mu.Unlock()
	if len(rejected) == 0 {
		return group
	}

	accepted := make([]Write, 0, len(group))
	for _, w := range group {
		err := rejected[w.Append.State.Replica]
		if err != nil && w.OnRejected != nil && w.isLogWrite() {
			w.OnRejected(err)
			continue
		}
		accepted = append(accepted, w)
	}
	return accepted
}

// writeGroup persists group and returns the writes that became durable. If the store rejects it,
// it retries each replica separately, so that one invalid append does not affect other Raft groups.
func (wr *Writer) writeGroup(group []Write) ([]Write, error) {
	err := wr.writeMerged(group)
	if !isRejection(err) {
		return group, err
	}

	rejected := make([]bool, len(group))
	for _, r := range replicaIDs(group) {
		if err := wr.retryReplica(group, r, rejected); err != nil {
			return nil, err
		}
	}

	var durable []Write
	for i, w := range group {
		if !rejected[i] {
			durable = append(durable, w)
		}
	}
	return durable, nil
}

// retryReplica persists the writes of a replica. On rejection it fails the log writes and retries
// the rest; if those are rejected too, it fails them. Failed writes are marked in rejected.
func (wr *Writer) retryReplica(group []Write, replica storage.ReplicaID, rejected []bool) error {
	for logWritesOnly := true; ; logWritesOnly = false {
		err := wr.writeMerged(writesForReplica(group, replica, rejected))
		if !isRejection(err) {
			return err
		}

		for i, w := range group {
			isOutstanding := w.Append.State.Replica == replica && !rejected[i]
			getsRetry := logWritesOnly && !w.isLogWrite()
			if !isOutstanding || getsRetry {
				continue
			}
			if w.OnRejected == nil {
				return err
			}

			rejected[i] = true
			w.OnRejected(err)
		}

		// The replica may have queued more writes. Block them before the next group, because it would take
		// the completion of a later write as proof that the rejected write is durable.
		wr.markRejected(replica, err)
	}
}

func (wr *Writer) markRejected(r storage.ReplicaID, err error) {
	wr.mu.Lock()
	defer wr.mu.Unlock()

	rejected := map[storage.ReplicaID]error{r: err} // the other lane may be reading the current map
	maps.Copy(rejected, wr.rejected)
	wr.rejected = rejected
}

// writeMerged merges g and writes the resulting transaction.
func (wr *Writer) writeMerged(g []Write) error {
	if appends := Merge(g); len(appends) > 0 {
		return wr.writeTransaction(appends, g)
	}
	return nil
}

// replicaIDs returns the distinct replica IDs in g, in order of first appearance. Barriers have ID
// 0.
func replicaIDs(g []Write) (all []storage.ReplicaID) {
	for _, w := range g {
		if r := w.Append.State.Replica; !slices.Contains(all, r) {
			all = append(all, r)
		}
	}
	return all
}

// writesForReplica returns the writes of r that are not marked in rejected.
func writesForReplica(g []Write, r storage.ReplicaID, rejected []bool) (writes []Write) {
	for i, w := range g {
		if w.Append.State.Replica == r && !rejected[i] {
			writes = append(writes, w)
		}
	}
	return writes
}
